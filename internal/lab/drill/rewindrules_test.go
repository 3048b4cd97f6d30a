//go:build unix

package drill

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
)

// correctRewind has a shop that lost order 2, and gave its id to order 3. Order 4 has a new id. All have one customer.
func correctRewind() rewindEvidence {
	e := rewindEvidence{
		Fault:    Fault{Kind: Rewind, Target: shopDB},
		Orders:   []shopOrder{{ID: 4, Serial: 1}, {ID: 8, Serial: 2}, {ID: 8, Serial: 3}, {ID: 12, Serial: 4}},
		Kept:     []int{1, 3, 4},
		Messages: map[string]shopEffect{},
	}
	var replayed []shopEffect
	for _, order := range e.Orders {
		for _, subscriber := range shopSubscribers {
			id, effect := fmt.Sprint(subscriber, order.Serial), shopEffect{subscriber, order.Serial}
			e.Messages[id] = effect
			if order.Serial == 2 {
				e.Repair.Vanished.Events = append(e.Repair.Vanished.Events, vanishedEvent{EventID: id})
			}
			if order.Serial == 3 {
				e.Open.Shop.Clashes = append(e.Open.Shop.Clashes, clash{Subscription: subscriber, EventID: id})
				replayed = append(replayed, effect)
			} else {
				e.Open.Effects = append(e.Open.Effects, effect)
			}
		}
	}
	e.Open.Ledger.Clashes = slices.Clone(e.Open.Shop.Clashes)
	e.End.Effects = slices.Concat(e.Open.Effects, replayed)
	e.End.Ledger.Complete = true
	return e
}

func TestRewindRulesFindEachViolation(t *testing.T) {
	t.Parallel()
	reverse := func(e *rewindEvidence) { slices.Reverse(e.End.Effects) }
	for _, test := range []struct {
		name, rule string
		change     func(e *rewindEvidence)
	}{
		{"nothing", "", func(*rewindEvidence) {}},
		{"no alarm", "rewind-named", func(e *rewindEvidence) { e.Unnamed = []string{shopDB} }},
		{"a silent drop", "rewind-once", func(e *rewindEvidence) { e.Open.Shop.Clashes, e.End.Effects = nil, e.Open.Effects }},
		{"a clash that does not run", "rewind-once", func(e *rewindEvidence) { e.End.Effects = e.Open.Effects }},
		{"a clash that had run", "rewind-once", func(e *rewindEvidence) { e.Open.Effects = e.End.Effects }},
		{"a second effect", "rewind-once", func(e *rewindEvidence) { e.End.Effects = append(e.End.Effects, shopEffect{unorderedBooks, 2}) }},
		{"open events", "rewind-once", func(e *rewindEvidence) { e.Open.Unsettled = errors.New("not settled") }},
		{"a clash that stays", "rewind-clash", func(e *rewindEvidence) { e.End.Shop.Clashes = e.Open.Shop.Clashes }},
		{"a clash that the ledger omits", "rewind-clash", func(e *rewindEvidence) { e.Open.Ledger.Clashes = nil }},
		{"a clash without a reused id", "rewind-clash", func(e *rewindEvidence) { e.Orders[2].ID, e.Orders[3].ID = 12, 8 }},
		{"an unlisted lost order", "rewind-vanished", func(e *rewindEvidence) { e.Repair.Vanished.Events = e.Repair.Vanished.Events[1:] }},
		{"a reuse that counts as a repeat", "rewind-vanished", func(e *rewindEvidence) { e.Repair.Vanished.Events[0].WrittenAgain = true }},
		{"a kept order that is listed", "rewind-vanished", func(e *rewindEvidence) {
			e.Repair.Vanished.Events = append(e.Repair.Vanished.Events, vanishedEvent{EventID: unorderedBooks + "1"})
		}},
		{"disorder", "rewind-order", reverse},
		{"disorder after a mere doubt", "", func(e *rewindEvidence) {
			reverse(e)
			e.Plan.Subscribers = []recoverSubscriber{{orderedBooks, "in-doubt"}}
		}},
		{"complete with open clashes", "rewind-complete", func(e *rewindEvidence) { e.Open.Ledger.Complete = true }},
		{"never complete", "rewind-complete", func(e *rewindEvidence) { e.End.Ledger.Complete = false }},
	} {
		e := correctRewind()
		test.change(&e)
		_, findings := e.judge()
		rules := map[string]bool{}
		for _, f := range findings {
			rules[f.Rule] = true
		}
		if got := slices.Sorted(maps.Keys(rules)); !slices.Equal(got, strings.Fields(test.rule)) {
			t.Errorf("%s: found %v, want the rule %q", test.name, findings, test.rule)
		}
	}
}
