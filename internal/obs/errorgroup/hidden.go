package errorgroup

import (
	"regexp"
	"strings"
)

// SearchBefore is [Search] for text that ends before hidden matches. hidden may be nil.
func SearchBefore(text string, hidden *regexp.Regexp) func(message string) bool {
	contains, wanted := Search(text), strings.ToLower(text)
	if hidden == nil {
		return contains
	}
	return func(message string) bool {
		if !contains(message) {
			return false
		}
		lower := searchable(message)
		at := strings.Index(lower, wanted)
		return at >= 0 && !hidden.MatchString(lower[:at+len(wanted)])
	}
}
