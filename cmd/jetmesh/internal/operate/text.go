package operate

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"
)

// Printable escapes, in Go syntax, characters that would move a terminal's cursor, or change its colours or text
// direction.
func Printable(text string) string {
	if !strings.ContainsFunc(text, isUnsafe) && utf8.ValidString(text) {
		return text
	}
	var b strings.Builder
	for i := 0; i < len(text); {
		r, n := utf8.DecodeRuneInString(text[i:])
		switch {
		case r == utf8.RuneError && n == 1:
			fmt.Fprintf(&b, `\x%02x`, text[i])
		case isUnsafe(r):
			quoted := strconv.QuoteRuneToASCII(r)
			b.WriteString(quoted[1 : len(quoted)-1])
		default:
			b.WriteRune(r)
		}
		i += n
	}
	return b.String()
}

// isUnsafe reports whether r could alter a terminal's display: control and format characters (including text
// direction), line separators, private-use characters and surrogates.
func isUnsafe(r rune) bool {
	return unicode.In(r, unicode.Cc, unicode.Cf, unicode.Zl, unicode.Zp, unicode.Co, unicode.Cs)
}

// PrintableJSON indents JSON and escapes its unsafe characters. The value stays the same.
func PrintableJSON(body []byte, prefix string) (string, error) {
	var indented bytes.Buffer
	if err := json.Indent(&indented, bytes.TrimSpace(body), prefix, "  "); err != nil {
		return "", err
	}
	return escape(indented.Bytes()), nil
}

// escape replaces unsafe characters with \u escapes. In indented JSON they occur only inside strings.
func escape(body []byte) string {
	var b strings.Builder
	for len(body) > 0 {
		r, n := utf8.DecodeRune(body)
		switch {
		case r == '\n' || !isUnsafe(r) && (r != utf8.RuneError || n > 1):
			b.Write(body[:n])
		case r > 0xffff:
			high, low := surrogates(r)
			fmt.Fprintf(&b, `\u%04x\u%04x`, high, low)
		default:
			fmt.Fprintf(&b, `\u%04x`, r)
		}
		body = body[n:]
	}
	return b.String()
}

func surrogates(r rune) (high, low rune) {
	r -= 0x10000
	return 0xd800 + r>>10, 0xdc00 + r&0x3ff
}

// PrintJSON writes a JSON document, indented and safe for a terminal.
func PrintJSON(w io.Writer, body []byte) error {
	text, err := PrintableJSON(body, "")
	if err != nil {
		return err
	}
	_, err = io.WriteString(w, text+"\n")
	return err
}

// Clip shortens text to at most limit characters, ending with "…" if it was cut.
func Clip(text string, limit int) string {
	if utf8.RuneCountInString(text) <= limit {
		return text
	}
	return string([]rune(text)[:limit-1]) + "…"
}

// Time formats t as RFC 3339 in UTC, or as "-" if it is zero.
func Time(t time.Time) string {
	if t.IsZero() {
		return "-"
	}
	return t.UTC().Format(time.RFC3339)
}

// PreciseTime is like [Time], with milliseconds.
func PreciseTime(t time.Time) string {
	if t.IsZero() {
		return "-"
	}
	return t.UTC().Format("2006-01-02T15:04:05.000Z07:00")
}
