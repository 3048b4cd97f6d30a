package sim

import (
	"fmt"
	"slices"
	"strings"
)

// A KnownFault is a fault of the product that is not fixed yet. The search counts it, and goes on.
type KnownFault struct {
	Name    string
	History History // shows it

	rules, subjects []string
	needs           []string // patterns for [History.has], each with its alternatives
}

// ParseKnown reads the list of known faults. Each begins with a line "fault NAME: RULES SUBJECTS PATTERN...", which its
// history follows. A violation is that fault if its history has all the patterns. | separates alternatives.
func ParseKnown(text string) (list []KnownFault, err error) {
	for _, entry := range strings.Split("\n"+text, "\nfault ")[1:] {
		head, body, _ := strings.Cut(entry, "\n")
		name, match, _ := strings.Cut(head, ":")
		words := strings.Fields(match)
		if len(words) < 2 {
			return nil, fmt.Errorf("fault %s needs a rule and a subject", name)
		}
		k := KnownFault{Name: name, rules: strings.Split(words[0], "|"), subjects: strings.Split(words[1], "|"), needs: words[2:]}
		if k.History, err = Parse(body); err != nil {
			return nil, fmt.Errorf("fault %s: %w", name, err)
		}
		list = append(list, k)
	}
	return list, nil
}

// Explains reports whether a violation looks like the fault.
func (k KnownFault) Explains(h History, v Violation) bool {
	lacks := func(pattern string) bool { return !slices.ContainsFunc(strings.Split(pattern, "|"), h.has) }
	return slices.Contains(k.rules, v.Rule) && slices.Contains(k.subjects, v.Subject) && !slices.ContainsFunc(k.needs, lacks)
}
