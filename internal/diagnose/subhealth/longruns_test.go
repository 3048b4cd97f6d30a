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
	inOrder := func(s *scene) {
		s.sub.Durable.Ordered = true
		postponed(s)
	}
	for name, c := range map[string]struct {
		arrange func(*scene)
		want    string
	}{
		"a long run": {longRun, "stalled notice"},
		"postponed":  {postponed, "healthy ok"},
		"in order":   {inOrder, "healthy ok"},
	} {
		s := newScene("mail", false)
		c.arrange(s)
		if h := s.health(); h.State+" "+h.Level != c.want {
			t.Errorf("%s: %s %s, want %s", name, h.State, h.Level, c.want)
		}
	}
}
