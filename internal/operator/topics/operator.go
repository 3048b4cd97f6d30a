package topics

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/internal/clockskew"
	"jetmesh/internal/engine/check"
	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/text/input"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// An Operator lists and changes topics. Its Mesh must connect as a NATS user with the admin role. Its methods are safe
// for concurrent use, and may be called again after an error.
type Operator struct {
	Mesh   *mesh.Mesh    // needed by all methods except SetRetention
	DB     *pgxpool.Pool // needed only by SetRetention; lets Unsubscribe look for open flows
	Schema outbox.Schema // default "mesh"
}

func (o Operator) store() subscribers.Store {
	return subscribers.Open(o.Mesh.JetStream(), o.Mesh.Names)
}

// ErrNotSubscribed is returned if a consumer does not subscribe to the given event type or, for a rebuild, to any type.
var ErrNotSubscribed = errors.New("topics: no such subscriber")

// ParseFrom reads a start: "oldest", "now", an RFC 3339 time, a date, or a duration before now such as "7d".
func ParseFrom(text string) (mesh.From, error) {
	switch text {
	case "oldest":
		return mesh.FromOldest, nil
	case "now":
		return mesh.FromNow, nil
	}
	at, err := input.Time(text)
	if err == nil {
		return mesh.FromTime(at), nil
	}
	if errors.Is(err, input.ErrNoZone) {
		return mesh.From{}, check.Errorf("from", "needs a time zone, as in 2026-01-31T08:00:00Z")
	}
	if d, err := input.Duration(text); err == nil && d > 0 {
		return mesh.FromTime(time.Now().Add(-d)), nil
	}
	return mesh.From{}, check.Errorf("from", "must be oldest, now, a time like 2026-01-31T08:00:00Z or an age like 7d, not %.60q", text)
}

// start returns the time from which a subscriber gets events, by the server's clock. Zero means the oldest event.
func (o Operator) start(ctx context.Context, consumer, eventType string, from mesh.From) (time.Time, error) {
	at := from.Time()
	if err := from.Validate(consumer, eventType); err != nil {
		return at, err
	}
	if _, err := o.Mesh.Events(ctx); err != nil { // the reply syncs the mesh's clock with the server
		return at, err
	}
	if from == mesh.FromNow {
		at = o.Mesh.Now().Add(-clockskew.Topics)
	}
	if at.After(o.Mesh.Now().Add(clockskew.Topics)) {
		return at, check.Errorf("from", "is in the future (%s): give a past time, or now", at.Format(time.RFC3339))
	}
	return at.Truncate(time.Microsecond).UTC(), nil
}

// A Purge reports that an outbox has already purged some of the events after a subscriber's start time.
type Purge struct {
	Type   string    `json:"eventType"`
	Outbox string    `json:"outbox"`           // the outbox's name
	Until  time.Time `json:"until"`            // events up to this time were purged
	Oldest time.Time `json:"oldest,omitzero"`  // time of the oldest remaining event; zero if there is none
	Events int64     `json:"events,omitempty"` // total number of events of this type that the outbox has purged
}

func (p Purge) String() string {
	return "outbox " + p.Outbox + " has purged " + p.Type + " up to " + p.Until.UTC().Format(time.RFC3339)
}

func purgesSince(start time.Time, reports []subscribers.Report, types ...string) []Purge {
	list := []Purge{}
	for _, eventType := range types {
		for _, r := range reports {
			if until := r.PurgedUntil(eventType); !until.IsZero() && !start.After(until) {
				t := r.Types[eventType]
				list = append(list, Purge{eventType, r.Name, until, t.Oldest, t.Published - t.Kept})
			}
		}
	}
	return list
}

// joinFirstFew joins the first few texts for an error message.
func joinFirstFew(texts []string, separator string) string {
	const limit = 10
	if len(texts) > limit {
		return strings.Join(texts[:limit], separator) + separator + "and more"
	}
	return strings.Join(texts, separator)
}
