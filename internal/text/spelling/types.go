package spelling

import (
	"maps"
	"slices"
	"strings"
	"unicode"
)

// ClosestType is like [Closest] for event types. Related types share words on purpose, so it judges only the words in
// which two types differ.
func ClosestType(name string, known map[string]bool) string {
	best, bestDistance := "", 3
	for _, k := range slices.Sorted(maps.Keys(known)) {
		a, b := differingWords(name, k)
		if d := editDistance(a, b); d < bestDistance && isSlip(a, b, d) {
			best = k
			bestDistance = d
		}
	}
	return best
}

// differingWords returns two names without their common first and last words, in lower case and without separators.
func differingWords(a, b string) (string, string) {
	isSeparator := func(r rune) bool { return strings.ContainsRune(".-_", r) }
	x := strings.FieldsFunc(strings.ToLower(a), isSeparator)
	y := strings.FieldsFunc(strings.ToLower(b), isSeparator)
	for len(x) > 0 && len(y) > 0 && x[0] == y[0] {
		x, y = x[1:], y[1:]
	}
	for len(x) > 0 && len(y) > 0 && x[len(x)-1] == y[len(y)-1] {
		x, y = x[:len(x)-1], y[:len(y)-1]
	}
	return strings.Join(x, ""), strings.Join(y, "")
}

// isSlip reports whether two words, which are the given number of edits apart, are probably meant to be the same.
func isSlip(a, b string, edits int) bool {
	if len(a) < len(b) {
		a, b = b, a
	}
	switch {
	case digitsOf(a) != digitsOf(b), a == "un"+b, a == "re"+b, a == "de"+b: // versions and opposites
		return false
	case slices.Equal(slices.Sorted(slices.Values([]byte(a))), slices.Sorted(slices.Values([]byte(b)))): // swapped letters
		return true
	case len(a) <= 3:
		return false
	}
	return edits == 1 || len(a) >= 8 || len(a) >= 5 && len(a) != len(b)
}

func digitsOf(word string) string {
	return strings.Join(strings.FieldsFunc(word, func(r rune) bool { return !unicode.IsDigit(r) }), "")
}
