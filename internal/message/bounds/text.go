package bounds

import (
	"fmt"
	"strings"
	"unicode/utf8"

	"jetmesh/internal/text/clip"
)

// BadConsumer returns why s cannot name a consumer, or "". The reason continues a sentence that begins with the field.
func BadConsumer(s string) string {
	if !ValidName(s, MaxConsumer) {
		return fmt.Sprintf("must be 1 to %d of A-Z a-z 0-9 _ -, not %.80q", MaxConsumer, s)
	}
	return ""
}

// BadType returns why s cannot name an event type, or "".
func BadType(s string) string {
	if len(s) <= maxType {
		ok := true
		for token := range strings.SplitSeq(s, ".") {
			ok = ok && ValidName(token, maxType)
		}
		if ok {
			return ""
		}
	}
	return fmt.Sprintf("must be tokens of A-Z a-z 0-9 _ - joined by dots, at most %d bytes, not %.80q", maxType, s)
}

// BadText returns why s is not one line of 1 to limit bytes of UTF-8, or "".
func BadText(s string, limit int) string {
	switch {
	case s == "":
		return "is empty"
	case len(s) > limit:
		return fmt.Sprintf("has %d bytes, more than the limit of %d", len(s), limit)
	case !utf8.ValidString(s):
		return "is not valid UTF-8"
	case HasControl(s):
		return fmt.Sprintf("holds a control character: %.80q", s)
	}
	return ""
}

// BadHeaderValue returns why s cannot be the value of a header, or "".
func BadHeaderValue(s string) string {
	switch {
	case !utf8.ValidString(s):
		return "is not valid UTF-8"
	case HasControl(s):
		return "holds a control character"
	case strings.TrimSpace(s) != s:
		return "begins or ends with white space, which headers do not keep"
	}
	return ""
}

// ValidName reports whether s is 1 to limit of A-Z a-z 0-9 _ -.
func ValidName(s string, limit int) bool {
	return len(s) >= 1 && len(s) <= limit && Only(s, func(c byte) bool { return Alphanumeric(c) || c == '_' || c == '-' })
}

// Alphanumeric reports whether c is an ASCII letter or digit.
func Alphanumeric(c byte) bool {
	return c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= '0' && c <= '9'
}

// Only reports whether ok returns true for every byte of s.
func Only(s string, ok func(byte) bool) bool {
	for i := range len(s) {
		if !ok(s[i]) {
			return false
		}
	}
	return true
}

// HasControl reports C0, DEL and C1 controls and the two line separators of Unicode.
func HasControl(s string) bool {
	for _, r := range s {
		if r < 0x20 || r >= 0x7f && r < 0xa0 || r == '\u2028' || r == '\u2029' {
			return true
		}
	}
	return false
}

// Clip truncates s to limit bytes and makes it valid UTF-8, as JSON and Postgres require.
func Clip(s string, limit int) string {
	return strings.ToValidUTF8(clip.Raw(s, limit), "\ufffd")
}
