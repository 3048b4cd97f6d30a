package subhealth

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/marks"
	"jetmesh/mesh"
)

// ReadLosses returns the losses of restored databases that are not repaired yet, by subscription.
func ReadLosses(ctx context.Context, m *mesh.Mesh) (map[string][]*marks.Loss, error) {
	all, err := marks.In(engine.Of(m).Registry.Checkpoints.Bucket, m.Now).Losses(ctx)
	losses := map[string][]*marks.Loss{}
	for _, l := range all.List {
		if l.Alarming() || l.Waits {
			losses[l.Subscription] = append(losses[l.Subscription], l)
		}
	}
	return losses, err
}

// ReadRewinds returns what is known of the databases that may lack commits.
func ReadRewinds(ctx context.Context, m *mesh.Mesh) (marks.Rewinds, error) {
	return marks.In(engine.Of(m).Registry.Checkpoints.Bucket, m.Now).Rewinds(ctx)
}

// A RewoundOutbox has lost commits, and no operator has looked at its vanished events yet.
type RewoundOutbox struct {
	Source string
	marks.Period
}

// RewoundRemedy is the remedy for a [RewoundOutbox].
const RewoundRemedy = "run `jetmesh recover` with the URL of that database: it lists the events that have vanished"

// Evidence follows the outbox's name.
func (o RewoundOutbox) Evidence() string {
	return fmt.Sprintf("has lost its commits from about %s to %s, because its database went back in time", stamp(o.Since), stamp(o.Until))
}

// RewoundOutboxes lists the outboxes that need an operator.
func (f *Facts) RewoundOutboxes() (list []RewoundOutbox) {
	for _, source := range slices.Sorted(maps.Keys(f.Rewinds.Outboxes)) {
		if r := f.Rewinds.Outboxes[source]; r.Alarming() {
			list = append(list, RewoundOutbox{source, r.Proven})
		}
	}
	return list
}

func stamp(t time.Time) string { return t.UTC().Format(time.RFC3339) }

// HoldsSchedule reports whether the relay of an outbox holds back its due events on purpose, until a repair has ended.
func HoldsSchedule(losses map[string][]*marks.Loss, owns func(source string) bool) bool {
	for _, list := range losses {
		if slices.ContainsFunc(list, func(l *marks.Loss) bool { return l.HoldsScheduleOf(owns) }) {
			return true
		}
	}
	return false
}

func (s *subject) awaitsRepair() bool {
	return slices.ContainsFunc(s.Losses[s.sub.Name], func(l *marks.Loss) bool { return l.Waits })
}

const recoverRemedy = "run `jetmesh recover` with the URL of that database"

func (s *subject) restore() {
	losses := s.Losses[s.sub.Name]
	if len(losses) == 0 {
		s.changeOfServer()
		return
	}
	l := losses[0] // those of its other consumers have the same period
	c := Condition{
		State: Restored, Level: Attention, Since: l.NoticedAt, Facts: map[string]any{"since": l.Since, "until": l.Until}, Remedy: recoverRemedy,
		Evidence: fmt.Sprintf("has lost the effects of events from %s to %s, because its database went back in time", stamp(l.Since), stamp(l.Until)),
	}
	switch {
	case s.awaitsRepair():
		c.Evidence = fmt.Sprintf("waits for a repair, because its database went back in time and lacks the work from %s to %s", stamp(l.Since), stamp(l.Until))
		c.Remedy += "; to go on without the lost effects, add --accept"
		c.Facts["waits"] = true
	case !l.ApprovedAt.IsZero():
		c.Evidence += "; its repair has not ended, and that database's scheduled events may wait for it"
		c.Remedy = "`jetmesh recover` with the URL of that database shows what is left"
	}
	s.add(c)
}

func (s *subject) changeOfServer() {
	for _, id := range slices.Sorted(maps.Keys(s.Rewinds.Changes)) {
		if c := s.Rewinds.Changes[id]; c.Alarming(s.Now) && slices.Contains(c.Subscriptions, s.sub.Name) {
			s.add(Condition{
				State: Restored, Level: Attention, Since: c.NoticedAt, Facts: map[string]any{"since": c.Since, "inDoubt": true}, Remedy: recoverRemedy,
				Evidence: fmt.Sprintf("may have lost the effects of the last events after %s, because its database has changed servers", stamp(c.Since)),
			})
			return
		}
	}
}
