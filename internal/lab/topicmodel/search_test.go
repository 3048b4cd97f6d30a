package topicmodel

import (
	"slices"
	"strings"
	"testing"
)

// brokenRule returns the rule that a state breaks, or "". idle says that the product has no work left.
func (d design) brokenRule(s state, idle bool) string {
	for e, n := range s.effects {
		if n > 1 {
			return "once"
		}
		if n == 0 && s.due[e] && idle {
			return "complete"
		}
	}
	if s.swapped && !d.twoAggregates && (s.due[0] || d.orderOfAll) {
		return "order"
	}
	return ""
}

// search visits the states breadth first. It returns the first broken rule, with a shortest path to it.
func (d design) search() (rule string, path []string, states int) {
	type node struct {
		state
		parent int32
		step   int8
	}
	steps, nodes := d.steps(), []node{{state: state{clock: oldest}}}
	seen := map[state]bool{nodes[0].state: true}
	next := new(state)
	for i := 0; i < len(nodes); i++ {
		s, idle := nodes[i].state, true
		for j, step := range steps {
			*next = s
			step.do(next)
			if *next == s {
				continue
			}
			idle = idle && !step.work
			if !seen[*next] {
				seen[*next] = true
				nodes = append(nodes, node{*next, int32(i), int8(j)})
			}
		}
		rule = d.brokenRule(s, idle)
		if rule != "" {
			for ; i > 0; i = int(nodes[i].parent) {
				path = append(path, steps[nodes[i].step].name)
			}
			slices.Reverse(path)
			break
		}
	}
	return rule, path, len(nodes)
}

type modelCase struct {
	design design
	breaks string // the rule; empty for none
}

func check(t *testing.T, cases map[string]modelCase) {
	t.Parallel()
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			rule, path, states := c.design.search()
			t.Logf("%d states; %s", states, strings.Join(path, "; "))
			if rule != c.breaks {
				t.Errorf("the broken rule is %q, want %q", rule, c.breaks)
			}
		})
	}
}

func TestSubscriberGetsEveryEventOnceAndInOrder(t *testing.T) {
	check(t, map[string]modelCase{
		"from oldest":                 {},
		"from now":                    {design: design{fromNow: true}},
		"from oldest, two aggregates": {design: design{twoAggregates: true}},
		"from now, two aggregates":    {design: design{fromNow: true, twoAggregates: true}},
	})
}

func TestEachMechanismIsNeeded(t *testing.T) {
	check(t, map[string]modelCase{
		"copy by seq without numbering":       {design{twoAggregates: true, copyBySeq: true}, "complete"},
		"place and copies commit separately":  {design{placeFirst: true}, "complete"},
		"start compared with creation time":   {design{fromNow: true, startByCreation: true}, "complete"},
		"purge without reading registrations": {design{blindPurge: true}, "complete"},
		"purge in a new bucket":               {design{noGrace: true}, "complete"},
		"random ids of copies":                {design{randomIDs: true}, "once"},
	})
}

// The protocol does not cover these cases. docs/reference/topics.md lists them.
func TestKnownLimits(t *testing.T) {
	check(t, map[string]modelCase{
		"a start that only NATS knew is lost":               {design{fromNow: true, exitsEarly: true}, "complete"},
		"a failover renumbers an event from before a start": {design{fromNow: true, orderOfAll: true}, "order"},
		"a failover restores a purged event":                {design{orderOfAll: true}, "order"},
	})
}
