package trace

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"jetmesh/internal/eventstate"
	"jetmesh/internal/operator/published"
)

// displayText is the key in an item's details of its summary with the states that lists show. Scripts compare the
// summary itself. Hidden fields are not masked in details, so the text must quote no error.
const displayText = "displayText"

// A wording returns an item's display text. Whether the item is postponed is known only after all items were added.
type wording func(postponed bool) string

// shown returns the item as the API shows it.
func (it *orderedItem) shown() traceItem {
	if it.wording != nil {
		if text := it.wording(it.Details["planned"] == true); text != it.Summary {
			it.Details[displayText] = text
		}
	}
	return it.traceItem
}

// listedState returns the word that lists have for a subscriber's state.
func listedState(s published.State, postponed bool) string {
	switch {
	case s == published.Retrying && postponed:
		return eventstate.Postponed
	case s == published.Pending, s == published.InFlight, s == published.NotCopied, s == published.Held:
		return eventstate.Waiting
	}
	return string(s)
}

// countsText says how far the subscribers of an event are, such as "2 waiting, 1 handled".
func countsText(e *published.Event, word func(published.State) string) string {
	if e.Position == 0 {
		return "waiting for the relay"
	}
	var parts []string
	sums := map[string]int{}
	for _, c := range e.Counts() {
		state := word(c.State)
		if c.State == published.TapsOnly {
			state = "sent to taps"
		}
		if !slices.Contains(parts, state) {
			parts = append(parts, state)
		}
		sums[state] += c.Count
	}
	for i, state := range parts {
		parts[i] = fmt.Sprint(sums[state], " ", state)
	}
	return cmp.Or(strings.Join(parts, ", "), "no subscribers")
}
