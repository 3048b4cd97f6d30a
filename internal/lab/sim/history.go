package sim

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// A History is what happens in one run. Any of its lines can be dropped: a line whose target is missing does nothing.
type History []line

// A line is a verb, an optional target, and arguments: "skip m3 at=beta". The verb "set" changes a default for the whole run.
type line []string

func (l line) verb() string { return l[0] }

func (l line) target() string {
	if len(l) > 1 && !strings.Contains(l[1], "=") {
		return l[1]
	}
	return ""
}

// arg returns "" for an argument that the line lacks.
func (l line) arg(name string) string {
	for _, word := range l[1:] {
		if value, ok := strings.CutPrefix(word, name+"="); ok {
			return value
		}
	}
	return ""
}

func (l line) String() string { return strings.Join(l, " ") }

func duration(text string) time.Duration {
	if text == "" {
		return 0
	}
	return must(time.ParseDuration(text))
}

func number(text string) int { return must(strconv.Atoi(cmp.Or(text, "0"))) }

// Parse reads a history. A # begins a comment.
func Parse(text string) (h History, err error) {
	for n, row := range strings.Split(text, "\n") {
		row, _, _ = strings.Cut(row, "#")
		l := line(strings.Fields(row))
		if len(l) == 0 {
			continue
		}
		if featureOf(l) == nil {
			return nil, fmt.Errorf("line %d: no feature has %q", n+1, l)
		}
		h = append(h, l)
	}
	return h, conflict(h.used())
}

func (h History) String() string {
	var text strings.Builder
	for _, l := range h {
		fmt.Fprintln(&text, l)
	}
	return text.String()
}

// has reports whether a line has all the words of a pattern, such as "deploy+tap". A word matches an argument by its
// name too.
func (h History) has(pattern string) bool {
	return slices.ContainsFunc(h, func(l line) bool {
		for want := range strings.SplitSeq(pattern, "+") {
			if !slices.Contains(l, want) && l.arg(want) == "" {
				return false
			}
		}
		return true
	})
}
