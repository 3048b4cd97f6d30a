//go:build full

package sim

import (
	"slices"
	"strings"
	"testing"

	"jetmesh/internal/lab/testkit/faketime"
)

// sabotage fakes what a faulty product would do. Only TestChild knows it, so no search draws it.
var sabotage = feature{
	name: "sabotage",
	ops: []op{
		{"violate", 0, func(w *world, l line) bool {
			w.fail(l.target(), "orders", "the history says so")
			return true
		}},
		{"drop-effects", 0, func(w *world, _ line) bool {
			must(w.databases[0].pool.Exec(call(), `delete from effect`))
			return true
		}},
		{"panic", 0, func(*world, line) bool { panic("the history says so") }},
	},
}

func rulesOf(violations []Violation) (rules []string) {
	for _, v := range violations {
		rules = append(rules, v.Rule)
	}
	return rules
}

func TestLeadHidesNeitherALossNorAPanic(t *testing.T) {
	t.Parallel()
	p := newPlayer(t)
	for _, c := range []struct {
		last    line
		rules   []string
		verdict Verdict
	}{
		{line{"wait", "1s"}, []string{"late"}, Lead},
		{line{"drop-effects"}, []string{"late", "stuck", "lost"}, Broken},
		{line{"panic"}, []string{"late", died}, Broken},
	} {
		r := p.play(History{{"write", "m1"}, {"wait", "3s"}, {"violate", "late"}, c.last})
		if !slices.Equal(rulesOf(r.Violations), c.rules) || verdictOf(r.Violations) != c.verdict {
			t.Errorf("%s: got %s with %s, want %s with %s", c.last, verdictOf(r.Violations), r.Violations, c.verdict, c.rules)
		}
		if !strings.Contains(r.log, "relay works") {
			t.Errorf("%s: the log lacks the product's lines:\n%s", c.last, r.log)
		}
	}
}

func TestSlowMachineExcusesNoBrokenRule(t *testing.T) {
	t.Parallel()
	for log, want := range map[string]Verdict{"": Unknown, "3.00s ERR LEAD late orders: m1": Unknown, "3.00s ERR BROKEN twice orders: m1": Broken} {
		if got := verdictOf(violationsOfUnfinished(log, faketime.ErrTooSlow)); got != want {
			t.Errorf("after %q: got %s, want %s", log, got, want)
		}
	}
}

func TestSearchFailsIfBrokenOrOverATenthUnknown(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		verdict Verdict
		count   int
		fails   bool
	}{{Lead, 100, false}, {Unknown, 10, false}, {Unknown, 11, true}, {Broken, 1, true}} {
		s := search{histories: 100, verdicts: map[Verdict]int{c.verdict: c.count}}
		if err := s.err(); (err != nil) != c.fails {
			t.Errorf("%d × %s: got %v, want a failure: %t", c.count, c.verdict, err, c.fails)
		}
	}
}
