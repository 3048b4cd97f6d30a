package subhealth

import (
	"testing"
	"time"

	"jetmesh/internal/compat"
	"jetmesh/internal/natsx/roster"
)

func TestLongRunsAndPostponementsDependOnTheProgramsDefaults(t *testing.T) {
	longRun := func(s *scene) {
		s.wait(4, 2*time.Minute)
		s.process.Subscriptions[0].Concurrency = 1
		s.process.Subscriptions[0].Load = &roster.Load{Slots: 1}
		s.process.Busy = []roster.Busy{{Subscription: "mail", Hanging: 1, EventID: "1", Since: now.Add(-2 * time.Minute)}}
	}
	postponed := func(s *scene) { s.Failures["mail"] = Failures{Retrying: 2, Postponed: 2, Planned: 2} }
	inOrder := func(failed int) func(*scene) {
		return func(s *scene) {
			s.sub.Durable.Ordered = true
			s.wait(2, time.Hour)
			s.Failures["mail"] = Failures{Retrying: failed}
			s.process.Subscriptions[0].Postponed = &roster.Postponed{Events: 2, Failed: failed}
		}
	}
	for name, c := range map[string]struct {
		arrange        func(*scene)
		difference     compat.Difference
		plain, adopted string
	}{
		"a long run":               {longRun, compat.LongRuns, "healthy ok", "stalled notice"},
		"postponed":                {postponed, compat.PostponedHealth, "retrying notice", "healthy ok"},
		"in order":                 {inOrder(0), compat.PostponedHealth, "healthy ok", "healthy ok"},
		"in order after a failure": {inOrder(2), compat.PostponedHealth, "blocked notice", "healthy ok"},
	} {
		expect := func(release, variable, want string) {
			t.Setenv(compat.Variable, variable)
			s := newScene("mail", false)
			s.process.Defaults = release
			c.arrange(s)
			if h := s.health(); h.State+" "+h.Level != want {
				t.Errorf("%s, with Defaults %q and the variable %q: %s %s, want %s", name, release, variable, h.State, h.Level, want)
			}
		}
		expect("", "", c.plain)
		expect("0.7", "", c.adopted)
		expect("", "0.7", c.adopted)
		expect("", string(c.difference), c.adopted)
	}
}

func TestOneProcessWithoutDefaultsKeepsPostponedEventsRetrying(t *testing.T) {
	t.Parallel()
	s := newScene("mail", false)
	adopted := s.process
	adopted.Defaults = "0.7"
	for _, processes := range [][]roster.Process{{s.process, adopted}, {adopted, s.process}} {
		s.SetProcesses(processes)
		if !s.CountsPostponedAsRetrying(&s.sub) {
			t.Errorf("the process with Defaults decides; the first has %q", processes[0].Defaults)
		}
	}
}
