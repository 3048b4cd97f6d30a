package subscribers

import (
	"context"
	"maps"
	"slices"
	"time"
)

// Marks holds a subscriber's state other than its topics. Each value only ever increases, so Marks can be merged in any
// order. Marks are stored in NATS, so their JSON must stay compatible.
type Marks struct {
	// Paused is the latest run that began by pausing the subscription, and PausedAt is the time of that pause. Resumed
	// is the latest run for which an operator has resumed the subscription.
	Paused   int       `json:"paused,omitempty"`
	PausedAt time.Time `json:"pausedAt,omitzero"`
	Resumed  int       `json:"resumed,omitempty"`
	// Emptied is the latest run for which the subscriber's own code has emptied its read model. Lost is the latest run
	// for which the subscriber's database has lost that transaction, for example in a failover.
	Emptied int `json:"emptied,omitempty"`
	Lost    int `json:"lost,omitempty"`
	// EditedAt is when an operator last edited one of the subscriber's copies.
	EditedAt time.Time `json:"editedAt,omitzero"`
	// SkippedAt is when an operator last skipped one of the copies, or marked it as done.
	SkippedAt time.Time `json:"skippedAt,omitzero"`
	// Retired is the first run that lacks the events of the outbox that was last retired.
	Retired int `json:"retired,omitempty"`
	// Wrote is one more than the latest run in which a transactional handler wrote or published an event.
	Wrote int `json:"wrote,omitempty"`
	// Keep holds the retentions that the subscriber's code has declared; see [Keep] for the keys. Do not modify the
	// map: replace it with a changed copy.
	Keep map[string]Keep `json:"keep,omitempty"`
}

// Merge combines other into m, and reports whether m changed.
func (m *Marks) Merge(other Marks) (changed bool) {
	runs := map[*int]int{
		&m.Paused: other.Paused, &m.Resumed: other.Resumed, &m.Emptied: other.Emptied, &m.Lost: other.Lost, &m.Retired: other.Retired, &m.Wrote: other.Wrote,
	}
	for ours, theirs := range runs {
		if theirs > *ours {
			*ours = theirs
			changed = true
		}
	}
	for ours, theirs := range map[*time.Time]time.Time{&m.PausedAt: other.PausedAt, &m.EditedAt: other.EditedAt, &m.SkippedAt: other.SkippedAt} {
		if theirs.After(*ours) {
			*ours = theirs
			changed = true
		}
	}
	return m.mergeKeeps(other.Keep) || changed
}

// AwaitsEmptying reports whether a rebuild is waiting for an operator to empty the read model and resume the
// subscription. Until then, no outbox copies events for the subscriber.
func (s Subscriber) AwaitsEmptying() bool {
	return s.Run > 0 && s.Marks.Paused == s.Run && s.Marks.Resumed < s.Run
}

// AwaitingEmptying returns the subscribers among the given consumers for which [Subscriber.AwaitsEmptying] is true. It
// ignores corrupt registrations.
func (s Store) AwaitingEmptying(ctx context.Context, consumers ...string) (waiting []Subscriber, err error) {
	list, err := s.Get(ctx, consumers...)
	_, err = SplitUnreadable(err)
	return slices.DeleteFunc(list, func(sub Subscriber) bool { return !sub.AwaitsEmptying() }), err
}

// Mark merges marks into a consumer's document.
func (s Store) Mark(ctx context.Context, consumer string, marks Marks) error {
	_, err := s.Update(ctx, []string{consumer}, func(sub *Subscriber) bool { return sub.Marks.Merge(marks) })
	return err
}

// MarkSkipped sets SkippedAt for those of the consumers that are subscribers. It ignores corrupt registrations.
func (s Store) MarkSkipped(ctx context.Context, consumers []string, now time.Time) error {
	if len(consumers) == 0 {
		return nil
	}
	_, err := s.Update(ctx, consumers, func(sub *Subscriber) bool {
		return len(sub.Topics) > 0 && sub.Marks.Merge(Marks{SkippedAt: now.UTC()})
	})
	_, err = SplitUnreadable(err)
	return err
}

// MarkWrote sets Wrote, if the consumer is a subscriber.
func (s Store) MarkWrote(ctx context.Context, consumer string) error {
	_, err := s.Update(ctx, []string{consumer}, func(sub *Subscriber) bool {
		return len(sub.Topics) > 0 && sub.Marks.Merge(Marks{Wrote: sub.Run + 1})
	})
	return err
}

// MarkRetired sets Retired for the subscribers that may have got events from the report's outbox. It ignores corrupt
// registrations.
func (s Store) MarkRetired(ctx context.Context, r Report) error {
	index, _, err := s.Index(ctx)
	if err != nil || len(index.Consumers) == 0 {
		return err
	}
	_, err = s.Update(ctx, slices.Collect(maps.Keys(index.Consumers)), func(sub *Subscriber) bool {
		for eventType, topic := range sub.Topics {
			t, listed := r.Types[eventType]
			if t.Published > 0 && !t.Newest.Before(topic.Start) || !listed && r.OmittedTypes > 0 {
				return sub.Marks.Merge(Marks{Retired: sub.Run + 1})
			}
		}
		return false
	})
	_, err = SplitUnreadable(err)
	return err
}
