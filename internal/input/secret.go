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

// A SecretKind says what may surround a secret in its file. Line breaks always may.
type SecretKind int

const (
	// A Token is issued by a server, and never begins or ends with a blank. Blanks and a byte order mark around it are dropped.
	Token SecretKind = iota
	// A Password is chosen by a person, so a blank at its edge may be part of it, and is refused. A byte order mark is dropped.
	Password
	// A SigningKey is shared with a receiver that may read the same file byte by byte. Dropping a blank or a UTF-8 byte order mark
	// could change a key that is in use, and nothing would tell the sender. Both are refused.
	SigningKey
)

// ErrNoSecret says that a file is empty or blank.
var ErrNoSecret = errors.New("holds no secret")

const (
	maxSecret      = 64 << 10
	standardPrefix = "whsec_"
)

// ReadSecret returns the secret in a file. It refuses a file whose meaning is in doubt.
func ReadSecret(path string, kind SecretKind) (string, error) {
	data, err := ReadFile(path, maxSecret)
	if err != nil {
		return "", err
	}
	text, err := Text(data)
	if err != nil {
		return "", fmt.Errorf("%s: %w", path, err)
	}
	lines := slices.DeleteFunc(strings.Split(text, "\n"), func(line string) bool { return trim(line) == "" })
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

// secretProblem returns "" for a line that can only mean itself.
func secretProblem(secret string) string {
	hidden := strings.IndexFunc(secret, func(c rune) bool { return c != ' ' && c != '\t' && (blank(c) || unicode.IsControl(c)) })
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
	case quoted:
		return "has quotes around the secret, which may or may not be part of it: delete them"
	case strings.Contains(secret, "="+standardPrefix), strings.Contains(secret, " "+standardPrefix),
		strings.Contains(secret, `"`+standardPrefix), strings.Contains(secret, "'"+standardPrefix):
		return "has text before " + standardPrefix + ": keep only the secret"
	}
	return ""
}
