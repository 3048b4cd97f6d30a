package spelling

import (
	"maps"
	"slices"
	"strings"
)

// Closest returns the known name that is most similar to name, or "" if none is within two edits.
func Closest(name string, known map[string]bool) string {
	best, bestDistance := "", 3
	for _, k := range slices.Sorted(maps.Keys(known)) {
		// Allow only one edit for short names: two edits would match unrelated words.
		if d := editDistance(normalizeName(name), normalizeName(k)); d < bestDistance && (d < 2 || len(k) > 5) {
			best = k
			bestDistance = d
		}
	}
	return best
}

// normalizeName maps maxLag, max_lag and max-lag to the same string.
func normalizeName(name string) string {
	return strings.ToLower(strings.NewReplacer("-", "", "_", "").Replace(name))
}

// editDistance returns the Levenshtein distance between a and b.
func editDistance(a, b string) int {
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		diagonal := row[0]
		row[0] = i + 1
		for j := range len(b) {
			change := diagonal
			if a[i] != b[j] {
				change++
			}
			diagonal = row[j+1]
			row[j+1] = min(change, row[j]+1, row[j+1]+1)
		}
	}
	return row[len(b)]
}
