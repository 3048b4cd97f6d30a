package input

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"unicode"
	"unicode/utf8"

	encoding "golang.org/x/text/encoding/unicode"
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
	text, err := Text(data)
	if err != nil {
		return "", fmt.Errorf("%s:1: %w", path, err)
	}
	return text, nil
}

// Text decodes UTF-8, or UTF-16 with a byte order mark. It drops the mark and converts all line endings to LF. Invalid
// UTF-8 bytes are kept, since they do no harm in a comment.
func Text(data []byte) (string, error) {
	data, err := toUTF8(data)
	return newlines.Replace(string(data)), err
}

var newlines = strings.NewReplacer("\r\n", "\n", "\r", "\n")

// toUTF8 is like Text, but leaves line endings unchanged.
func toUTF8(data []byte) ([]byte, error) {
	unsupported := func(name string) ([]byte, error) {
		return nil, fmt.Errorf("the file is encoded as %s: save it as UTF-8", name)
	}
	switch start := data[:min(len(data), 8)]; {
	case bytes.Contains(start, []byte{0, 0, 0}):
		return unsupported("UTF-32")
	case bytes.HasPrefix(start, []byte{0xff, 0xfe}), bytes.HasPrefix(start, []byte{0xfe, 0xff}):
		decoded, err := encoding.UTF16(encoding.LittleEndian, encoding.ExpectBOM).NewDecoder().Bytes(data)
		if err != nil || bytes.ContainsRune(decoded, utf8.RuneError) {
			return unsupported("UTF-16, but damaged")
		}
		data = decoded
	case bytes.Count(start, []byte{0}) > 1:
		return unsupported("UTF-16 without a byte order mark")
	}
	return bytes.TrimPrefix(data, []byte(BOM)), nil
}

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
