package recurring

import "time"

// What a schedule does with the times that an outage has missed. The values are stored.
const (
	MissedOne  = "one"
	MissedAll  = "all"
	MissedNone = "none"
)

// Grace is how late an occurrence may be without counting as missed. It covers a relay's restart or takeover.
const Grace = time.Minute

// maxPlanned bounds the events that one schedule gets in one transaction.
const maxPlanned = 100

// An Occurrence is a time that gets an event.
type Occurrence struct {
	At     time.Time
	Missed int // earlier times that the event stands for too
}

// Plan returns the occurrences from first until now, how many times get no event of their own, and the next time.
func (t Times) Plan(first, now time.Time, missed string) (due []Occurrence, dropped int, next time.Time) {
	next = first
	if missed == MissedAll || now.Sub(first) <= Grace {
		for ; !next.IsZero() && !next.After(now) && len(due) < maxPlanned; next = t.Next(next) {
			due = append(due, Occurrence{At: next})
		}
		return due, 0, next
	}
	last := first
	if second := t.Next(first); t.every > 0 && len(t.former) == 0 && !second.After(now) {
		last = t.Next(now).Add(-t.every)
		dropped = 1 + int(last.Sub(second)/t.every)
	}
	for next = t.Next(last); !next.IsZero() && !next.After(now); next = t.Next(next) {
		last = next
		dropped++
	}
	switch {
	case missed == MissedOne:
		return []Occurrence{{last, dropped}}, dropped, next
	case now.Sub(last) <= Grace:
		return []Occurrence{{At: last}}, dropped, next
	}
	return nil, dropped + 1, next
}
