package mesh

import "time"

// From is where a subscriber starts: [FromOldest], [FromNow] or [FromTime]. There is no default, and the zero value is
// invalid. It applies only when the consumer first subscribes to a type.
type From struct {
	kind fromKind
	at   time.Time
}

type fromKind int

const (
	fromOldest fromKind = iota + 1
	fromNow
	fromTime
)

var (
	// FromOldest starts with the oldest event that the outboxes keep.
	FromOldest = From{kind: fromOldest}
	// FromNow starts with the events that commit after the first subscription, and may include the 5 s before it.
	// In packages service and embedded it counts from New, so it includes a wait for NATS or for another instance.
	FromNow = From{kind: fromNow}
)

// FromTime starts with the events that committed at or after t.
func FromTime(t time.Time) From { return From{fromTime, t.UTC()} }

// Time returns the time that was given to [FromTime]. The other starts have the zero time.
func (f From) Time() time.Time { return f.at }

// Validate checks the start of a consumer in an event type.
func (f From) Validate(consumer, eventType string) error {
	switch year := f.at.Year(); {
	case f.kind == 0:
		return fieldErrorf("from", "of subscriber %s to %s is not set: choose mesh.FromOldest, FromNow or FromTime. "+
			"There is no default, because old events could surprise a handler that sends mail", consumer, eventType)
	case f.kind == fromTime && (year < 1970 || year > 2199):
		return fieldErrorf("from", "of subscriber %s to %s is in the year %d, outside 1970 to 2199: for all events use mesh.FromOldest",
			consumer, eventType, year)
	}
	return nil
}
