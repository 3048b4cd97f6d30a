package input

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// A SecretKind selects which characters may surround a secret in its file. Line breaks are always allowed.
type SecretKind int

const (
	// A Token is issued by a server, and never begins or ends with white space. Surrounding white space and a byte
	// order mark are dropped.
	Token SecretKind = iota
	// A Password is chosen by a person, so leading or trailing white space is ambiguous and is rejected. A byte order
	// mark is dropped.
	Password
	// A SigningKey is shared with a receiver that may read the same file byte for byte. Dropping white space or a UTF-8
	// byte order mark could silently change a key that is in use, so both are rejected.
	SigningKey
)

// ErrNoSecret means that a secret's file is empty or holds only white space.
var ErrNoSecret = errors.New("holds no secret")

const (
	maxSecretSize       = 64 << 10
	webhookSecretPrefix = "whsec_"
)

// ReadSecret returns the secret in a file. It returns an error if the file's content is ambiguous.
func ReadSecret(path string, kind SecretKind) (string, error) {
	data, err := ReadFile(path, maxSecretSize)
	if err != nil {
		return "", err
	}
	text, err := Text(data)
	if err != nil {
		return "", fmt.Errorf("%s: %w", path, err)
	}
	lines := slices.DeleteFunc(splitLines(text), func(line string) bool { return trim(line) == "" })
	switch {
	case len(lines) == 0:
		return "", fmt.Errorf("%s %w", path, ErrNoSecret)
	case len(lines) > 1:
		return "", fmt.Errorf("%s has %d lines: keep only the line with the secret", path, len(lines))
	}
	secret := lines[0]
	if kind == Token {
		secret = trim(secret)
	}
	problem := secretProblem(secret)
	if kind == SigningKey && bytes.HasPrefix(data, []byte(BOM)) {
		problem = "begins with a byte order mark, which may or may not be part of the key: save it as UTF-8 without one"
	}
	if problem == "" {
		return secret, nil
	}
	if kind == SigningKey {
		problem += ".\nIf a receiver already uses this file, give it the corrected one too"
	}
	return "", fmt.Errorf("%s %s", path, problem)
}

// secretProblem describes why a line is ambiguous as a secret, or returns "" if it is not.
func secretProblem(secret string) string {
	hidden := strings.IndexFunc(secret, func(c rune) bool { return c != ' ' && c != '\t' && (isBlank(c) || unicode.IsControl(c)) })
	_, quoted := unquote(secret)
	switch {
	case !utf8.ValidString(secret):
		return "is not UTF-8 text: save it as UTF-8, and write a binary key in base64"
	case hidden >= 0:
		c, _ := utf8.DecodeRuneInString(secret[hidden:])
		return fmt.Sprintf("has an invisible character (%U) in column %d: delete it", c, utf8.RuneCountInString(secret[:hidden])+1)
	case strings.TrimLeft(secret, " \t") != secret:
		return "begins with a space or tab, which may or may not be part of the secret: delete it"
	case strings.TrimRight(secret, " \t") != secret:
		return "ends with a space or tab, which may or may not be part of the secret: delete it"
	case onlyVariable.MatchString(secret):
		return "holds a variable that nothing has replaced: write the secret itself"
	case quoted:
		return "has quotes around the secret, which may or may not be part of it: delete them"
	case strings.Contains(secret, "="+webhookSecretPrefix), strings.Contains(secret, " "+webhookSecretPrefix),
		strings.Contains(secret, `"`+webhookSecretPrefix), strings.Contains(secret, "'"+webhookSecretPrefix):
		return "has text before " + webhookSecretPrefix + ": keep only the secret"
	}
	return ""
}
