package subhealth

import (
	"context"
	"fmt"
	"slices"
	"time"

	"jetmesh/internal/engine/marks"
	"jetmesh/internal/private/meshaccess"
	"jetmesh/mesh"
)

// ReadLosses returns the losses of restored databases that are not repaired yet, by subscription.
func ReadLosses(ctx context.Context, m *mesh.Mesh) (map[string][]*marks.Loss, error) {
	all, err := marks.In(meshaccess.Engine(m).Registry.Checkpoints.Bucket, m.Now).Losses(ctx)
	losses := map[string][]*marks.Loss{}
	for _, l := range all.List {
		if l.Alarming() {
			losses[l.Subscription] = append(losses[l.Subscription], l)
		}
	}
	return losses, err
}

// HoldsSchedule reports whether the relay of an outbox holds back its due events on purpose, until a repair has ended.
func HoldsSchedule(losses map[string][]*marks.Loss, owns func(source string) bool) bool {
	for _, list := range losses {
		if slices.ContainsFunc(list, func(l *marks.Loss) bool { return l.HoldsScheduleOf(owns) }) {
			return true
		}
	}
	return false
}

func (s *subject) restore() {
	losses := s.Losses[s.sub.Name]
	if len(losses) == 0 {
		return
	}
	l := losses[0] // those of its other consumers have the same period
	stamp := func(t time.Time) string { return t.UTC().Format(time.RFC3339) }
	c := Condition{
		State: Restored, Level: Attention, Since: l.NoticedAt, Facts: map[string]any{"since": l.Since, "until": l.Until},
		Evidence: fmt.Sprintf("has lost the effects of events from %s to %s, because its database went back in time", stamp(l.Since), stamp(l.Until)),
		Remedy:   "run `jetmesh recover` with the URL of that database",
	}
	if !l.ApprovedAt.IsZero() {
		c.Evidence += "; its repair has not ended, and that database's scheduled events may wait for it"
		c.Remedy = "`jetmesh recover` with the URL of that database shows what is left"
	}
	s.add(c)
}
