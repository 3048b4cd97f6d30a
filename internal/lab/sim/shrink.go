package sim

import (
	"regexp"
	"slices"
	"strings"
)

// Shrink drops lines for as long as fails holds, in at most runs calls. It first drops the lines of events that the
// violation does not name, then the settings, then ever smaller pieces, and at last single arguments.
func Shrink(h History, v Violation, runs int, fails func(History) bool) History {
	try := func(smaller History) bool {
		if runs <= 0 || smaller.String() == h.String() {
			return false
		}
		runs--
		if !fails(smaller) {
			return false
		}
		h = smaller
		return true
	}
	without := func(drop func(int, line) bool) (kept History) {
		for i, l := range h {
			if !drop(i, l) {
				kept = append(kept, l)
			}
		}
		return kept
	}
	if named := marks.FindAllString(v.Text, -1); len(named) > 0 {
		try(without(func(_ int, l line) bool { return marks.MatchString(l.target()) && !slices.Contains(named, l.target()) }))
	}
	try(without(func(_ int, l line) bool { return l.verb() == "set" && featureOf(l) == &basics }))
	for _, f := range slices.Backward(h.used()[1:]) {
		try(without(func(_ int, l line) bool { return featureOf(l) == f }))
	}
	for size := len(h) / 3; size >= 1; size = min(size/2, len(h)/3+1) {
		for end := len(h); end > 0; end = min(end-size, len(h)) {
			try(without(func(i int, _ line) bool { return end-size <= i && i < end }))
		}
	}
	for _, name := range []string{"by", "tenant", "agg", "type", "tx", "key", "after", "in", "at", "pick", "script"} {
		plain := slices.Clone(h)
		for i, l := range plain {
			if l.verb() != "set" {
				plain[i] = filter(l, func(word string) bool { return !strings.HasPrefix(word, name+"=") })
			}
		}
		try(plain)
	}
	return h
}

var marks = regexp.MustCompile(`\bm\d+`)
