package clip

import "strings"

// Text replaces invalid UTF-8 in s with U+FFFD, and then cuts the result to limit bytes.
func Text(s string, limit int) string { return Raw(strings.ToValidUTF8(s, "\ufffd"), limit) }

// Raw returns s unchanged if it fits the limit, even if it is not valid UTF-8. Otherwise it cuts s and drops all
// invalid UTF-8, which includes a character that the cut has split.
func Raw(s string, limit int) string {
	if len(s) <= limit {
		return s
	}
	return strings.ToValidUTF8(s[:limit], "") + "…"
}
