package subscribers

import (
	"context"
	"maps"
	"time"
)

// copyRequestLifetime is how long a request lasts that nobody repeats.
const copyRequestLifetime = time.Minute

// A CopyRequest asks an outbox's relay to copy events for a subscriber that has no room for them, so that an operator can
// skip them. It is stored in NATS, so its JSON must stay compatible.
type CopyRequest struct {
	Through map[string]int64 `json:"through"` // by event type: the last position to copy
	Run     int              `json:"run"`     // a rebuild ends the request
	Until   time.Time        `json:"until"`
}

// RequestCopies stores a request to the relay of an outbox, or extends the open one. Repeat it until the copies exist:
// the request expires, and no relay keeps it.
func (s Store) RequestCopies(ctx context.Context, consumer, source string, through map[string]int64, now time.Time) error {
	_, err := s.Update(ctx, []string{consumer}, func(sub *Subscriber) bool {
		open := map[string]CopyRequest{}
		for source, r := range sub.CopyRequests {
			if r.Run == sub.Run && now.Before(r.Until) {
				open[source] = r
			}
		}
		before := open[source]
		merged := maps.Clone(through)
		for eventType, position := range before.Through {
			merged[eventType] = max(merged[eventType], position)
		}
		if maps.Equal(merged, before.Through) && before.Until.Sub(now) > copyRequestLifetime/2 {
			return false
		}
		open[source] = CopyRequest{Through: merged, Run: sub.Run, Until: now.Add(copyRequestLifetime).UTC()}
		sub.CopyRequests = open
		return len(sub.Topics) > 0
	})
	return err
}
