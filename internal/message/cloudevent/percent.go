package cloudevent

import (
	"strconv"
	"strings"

	"jetmesh/internal/message/bounds"
)

// PercentEncode writes a header value as the CloudEvents bindings demand: everything
// but printable ASCII, and also space, quote and percent, becomes %XX.
func PercentEncode(s string) string {
	if bounds.Only(s, plainByte) {
		return s
	}
	const hex = "0123456789ABCDEF"
	var b strings.Builder
	for i := range len(s) {
		if c := s[i]; plainByte(c) {
			b.WriteByte(c)
		} else {
			b.Write([]byte{'%', hex[c>>4], hex[c&15]})
		}
	}
	return b.String()
}

func plainByte(c byte) bool { return c > ' ' && c < 0x7f && c != '"' && c != '%' }

// PercentDecode reverses [PercentEncode]. A percent sign that does not start a %XX is kept, as the bindings advise.
func PercentDecode(s string) string {
	if strings.IndexByte(s, '%') < 0 {
		return s
	}
	b := make([]byte, 0, len(s))
	for i := 0; i < len(s); i++ {
		if s[i] == '%' && i+2 < len(s) {
			if n, err := strconv.ParseUint(s[i+1:i+3], 16, 8); err == nil {
				b = append(b, byte(n))
				i += 2
				continue
			}
		}
		b = append(b, s[i])
	}
	return string(b)
}
