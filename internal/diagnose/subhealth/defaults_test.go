package subhealth

import (
	"testing"
	"time"

	"jetmesh/internal/natsx/roster"
)

func TestLongRunsAndPostponementsDependOnTheProgramsDefaults(t *testing.T) {
	t.Parallel()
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
			s.Failures["mail"] = Failures{Retrying: failed, Planned: failed}
			s.process.Subscriptions[0].Postponed = &roster.Postponed{Events: 2, Failed: failed}
		}
	}
	for name, c := range map[string]struct {
		arrange        func(*scene)
		plain, adopted string
	}{
		"a long run":               {longRun, "healthy ok", "stalled notice"},
		"postponed":                {postponed, "retrying notice", "healthy ok"},
		"in order":                 {inOrder(0), "healthy ok", "healthy ok"},
		"in order after a failure": {inOrder(2), "blocked notice", "healthy ok"},
	} {
		expect := func(release, want string) {
			s := newScene("mail", false)
			s.process.Defaults = release
			c.arrange(s)
			if h := s.health(); h.State+" "+h.Level != want {
				t.Errorf("%s, with Defaults %q: %s %s, want %s", name, release, h.State, h.Level, want)
			}
		}
		expect("", c.plain)
		expect("0.7", c.adopted)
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
