package input

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"
	"unicode"

	encoding "golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// MaxFile is the maximum size in bytes of a settings, secret or certificate file.
const MaxFile = 1 << 20

// BOM is the byte order mark that Windows programs write at the start of UTF-8.
const BOM = "\ufeff"

// ReadAll reads r to its end, and returns an error if r holds more than limit bytes.
func ReadAll(r io.Reader, limit int) ([]byte, error) {
	data, err := io.ReadAll(io.LimitReader(r, int64(limit)+1))
	if err == nil && len(data) > limit {
		return nil, fmt.Errorf("the input is larger than %d bytes", limit)
	}
	return data, err
}

// ReadFile is [ReadAll] for a file, which may be a pipe.
func ReadFile(path string, limit int) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	data, err := ReadAll(f, limit)
	if _, named := errors.AsType[*os.PathError](err); err != nil && !named {
		err = fmt.Errorf("%s: %w", path, err)
	}
	return data, err
}

// ReadText is [Text] for a file of up to [MaxFile] bytes.
func ReadText(path string) (string, error) {
	data, err := ReadFile(path, MaxFile)
	if err != nil {
		return "", err
	}
	text, wrong := Decode(data)
	if wrong != nil {
		return "", fmt.Errorf("%s:%d: %s", path, wrong.Line, wrong.Reason)
	}
	return string(text), nil
}

// Text is [Decode] for a string.
func Text(data []byte) (string, error) {
	text, wrong := Decode(data)
	if wrong != nil {
		return "", wrong
	}
	return string(text), nil
}

// Decode converts UTF-8, or UTF-16 with a byte order mark, to UTF-8 without a mark. It keeps line ends. It also keeps
// invalid UTF-8, which each format refuses where it matters.
func Decode(data []byte) ([]byte, *SyntaxError) {
	text, _, _ := transform.Bytes(encoding.BOMOverride(transform.Nop), data) // it replaces what it cannot decode
	if at := bytes.IndexByte(text, 0); at >= 0 {
		return nil, syntaxError(text, at, "the text holds a NUL character: save it as UTF-8")
	}
	if replacement := []byte("\ufffd"); bytes.Count(text, replacement) > bytes.Count(data, replacement) {
		return nil, syntaxError(text, bytes.Index(text, replacement), "a character of the UTF-16 text is damaged: correct it, and save the text as UTF-8")
	}
	return text, nil
}

var lineEnd = regexp.MustCompile(`\r\n?|\n`)

func splitLines(text string) []string { return lineEnd.Split(text, -1) }

// isBlank reports whether c is white space or a zero-width character.
func isBlank(c rune) bool { return unicode.IsSpace(c) || unicode.Is(unicode.Cf, c) }

func trim(text string) string { return strings.TrimFunc(text, isBlank) }

// unquote removes one pair of plain or typographic quotes around text.
func unquote(text string) (inner string, quoted bool) {
	for _, pair := range [][2]string{{`"`, `"`}, {"'", "'"}, {"`", "`"}, {"“", "”"}, {"„", "“"}, {"‘", "’"}} {
		if rest, ok := strings.CutPrefix(text, pair[0]); ok {
			if inner, ok := strings.CutSuffix(rest, pair[1]); ok {
				return inner, true
			}
		}
	}
	return text, false
}

// stripQuotes removes the white space and quotes that copying and pasting adds around a value.
func stripQuotes(text string) string {
	text, _ = unquote(trim(text))
	return trim(text)
}
