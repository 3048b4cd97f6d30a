package subview

import (
	"testing"
	"time"

	"jetmesh/internal/natsx/roster"
)

func TestOriginNeedsAnotherProcessThatHadNoSuchFailure(t *testing.T) {
	now := time.Now()
	process := func(instance, build string, change ...func(*roster.Process)) roster.Process {
		p := roster.Process{Instance: instance, Build: build, StartedAt: now.Add(-time.Hour), SeenAt: now,
			Subscriptions: []roster.SubscriptionInfo{{Name: "mail", Routes: map[string][]string{"mail": {"sent"}}}}}
		for _, c := range change {
			c(&p)
		}
		return p
	}
	a, b := process("a", "new"), process("b", "new")
	for name, c := range map[string]struct {
		failures        int
		in              []string
		processes       []roster.Process
		instance, build string
	}{
		"one process":             {10, []string{"a"}, []roster.Process{a, b}, "a", ""},
		"one stopped process":     {10, []string{"a"}, []roster.Process{b}, "a", ""},
		"one build":               {10, []string{"a", "b"}, []roster.Process{a, b, process("c", "old")}, "", "new"},
		"a part of one build":     {10, []string{"a", "b"}, []roster.Process{a, b, process("c", "new")}, "", ""},
		"too few failures":        {9, []string{"a"}, []roster.Process{a, b}, "", ""},
		"the only process":        {10, []string{"a"}, []roster.Process{a}, "", ""},
		"the other began later":   {10, []string{"a"}, []roster.Process{a, process("b", "new", func(p *roster.Process) { p.StartedAt = now })}, "", ""},
		"the other was killed":    {10, []string{"a"}, []roster.Process{a, process("b", "new", func(p *roster.Process) { p.SeenAt = now.Add(-2 * time.Minute) })}, "", ""},
		"the other lacks handler": {10, []string{"a"}, []roster.Process{a, process("b", "new", func(p *roster.Process) { p.Subscriptions[0].Routes = nil })}, "", ""},
	} {
		sample := FailureSample{Subscription: "mail", Consumer: "mail", EventType: "sent"}
		for i := range c.failures {
			sample.Failures = append(sample.Failures, Failure{c.in[i%len(c.in)], now.Add(-time.Minute)})
		}
		if got := sample.Origin(c.processes, now); got.Instance != c.instance || got.Build != c.build || (got.Text == "") != (c.instance+c.build == "") {
			t.Errorf("%s: got %+v, want process %q and build %q", name, got, c.instance, c.build)
		}
	}
}
