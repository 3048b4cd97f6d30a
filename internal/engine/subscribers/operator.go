package subscribers

import (
	"context"
	"slices"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/natsx/floors"
)

// Remove unsubscribes a consumer from the given types, or from all types if none is given. It marks the types as
// removed, so that a starting handler does not subscribe to them again. It returns the types that were active.
func (s Store) Remove(ctx context.Context, consumer string, types []string, now time.Time) (removed []string, err error) {
	_, err = s.Update(ctx, []string{consumer}, func(sub *Subscriber) bool {
		removed = slices.DeleteFunc(sub.Active(), func(t string) bool { return len(types) > 0 && !slices.Contains(types, t) })
		for _, eventType := range removed {
			sub.Change(eventType, Topic{Start: sub.Topics[eventType].Start, Removed: true}, now)
		}
		return len(removed) > 0
	})
	return removed, err
}

// Report returns one outbox's report. Its Source is empty if there is none.
func (s Store) Report(ctx context.Context, source string) (r Report, err error) {
	_, err = loadDocument(ctx, s, floors.TopicReport.Key(source), &r)
	return r, err
}

// IndexChange returns the revision of the index, and the server's time of that revision. The index must exist.
func (s Store) IndexChange(ctx context.Context) (revision uint64, at time.Time, err error) {
	err = s.bucket.Use(ctx, func(stream jetstream.Stream) error {
		msg, err := stream.GetLastMsgForSubject(ctx, s.bucket.Subject(floors.SubscriberIndex))
		if err == nil {
			revision = msg.Sequence
			at = msg.Time
		}
		return err
	})
	if err != nil {
		return 0, at, s.bucket.Explain("read", floors.SubscriberIndex, err)
	}
	return revision, at, nil
}

// OtherPublishers returns the names of the outboxes that have published an event type, except those for which isOwn
// returns true. It includes an outbox whose report may have omitted the type.
func (s Store) OtherPublishers(ctx context.Context, eventType string, isOwn func(source string) bool) (names []string, err error) {
	reports, err := s.NamedReports(ctx)
	for _, r := range reports {
		if t, listed := r.Types[eventType]; !isOwn(r.Source) && (t.Published > 0 || !listed && r.OmittedTypes > 0) {
			names = append(names, r.Name)
		}
	}
	return names, err
}
