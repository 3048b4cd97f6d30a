package errorgroup

import (
	"regexp"
	"strings"
)

// SearchBefore is like [Search], but text must end before the first match of hidden does, so that a search cannot
// reveal hidden content. hidden may be nil.
func SearchBefore(text string, hidden *regexp.Regexp) func(message string) bool {
	contains, wanted := Search(text), strings.ToLower(text)
	if hidden == nil {
		return contains
	}
	return func(message string) bool {
		if !contains(message) {
			return false
		}
		lower := searchableText(message)
		at := strings.Index(lower, wanted)
		return at >= 0 && !hidden.MatchString(lower[:at+len(wanted)])
	}
}
