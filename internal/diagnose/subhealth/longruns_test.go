package subhealth

import (
	"testing"
	"time"

	"jetmesh/internal/natsx/roster"
)

func TestLongRunsGetANoticeAndPostponementsDoNot(t *testing.T) {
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
		arrange func(*scene)
		want    string
	}{
		"a long run":               {longRun, "stalled notice"},
		"postponed":                {postponed, "healthy ok"},
		"in order":                 {inOrder(0), "healthy ok"},
		"in order after a failure": {inOrder(2), "healthy ok"},
	} {
		s := newScene("mail", false)
		c.arrange(s)
		if h := s.health(); h.State+" "+h.Level != c.want {
			t.Errorf("%s: %s %s, want %s", name, h.State, h.Level, c.want)
		}
	}
}
