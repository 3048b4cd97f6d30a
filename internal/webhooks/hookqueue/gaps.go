package hookqueue

import (
	"context"
	"maps"
	"slices"
	"time"

	"jetmesh/internal/natsx/floors"
	"jetmesh/internal/natsx/kv"
)

// A Gap is a period whose events a queue may lack, because it was full or NATS has lost data. They are still in their outbox.
type Gap struct {
	Consumer string    `json:"consumer"`
	Source   string    `json:"source"` // source id of the outbox
	Since    time.Time `json:"since"`
	Until    time.Time `json:"until"`
	Lost     bool      `json:"lost,omitempty"`     // the queue has refused none of its events
	Holds    bool      `json:"holds,omitempty"`    // the queue is ordered, and takes no later event of this origin until the gap is refilled
	Repeat   bool      `json:"repeat,omitempty"`   // the ordered queue lacks nothing, but may have got an event again behind newer ones
	Start    int64     `json:"start,omitempty"`    // rows up to this seq are not in the period; 0 if unknown
	After    int64     `json:"after,omitempty"`    // rows up to this seq are already refilled
	Refusals int       `json:"refusals,omitempty"` // refills rejected because the queue was full
	Events   int       `json:"events,omitempty"`   // estimated waiting events; too low if the gap was once stored without them
}

func (g Gap) sameOrigin(o Gap) bool {
	return g.Consumer == o.Consumer && g.Source == o.Source && g.Repeat == o.Repeat
}

func (g Gap) covers(o Gap) bool {
	return g.sameOrigin(o) && !o.Since.Before(g.Since) && !o.Until.After(g.Until)
}

// IsWithin reports whether a refill of o sends all that is left of g.
func (g Gap) IsWithin(o Gap) bool { return o.covers(g) && o.After <= g.After }

// Gaps returns the gaps of each queue that has some, oldest first.
func (s Store) Gaps(ctx context.Context) (map[string][]Gap, error) {
	gaps, err := kv.Under[[]Gap](ctx, s.floors, floors.QueueGaps.Key(""))
	maps.DeleteFunc(gaps, func(_ string, list []Gap) bool { return len(list) == 0 })
	return gaps, err
}

// AddGap stores a gap, merging it with an overlapping earlier gap where possible.
func (s Store) AddGap(ctx context.Context, name string, g Gap) error {
	return s.addGap(ctx, name, g, false)
}

// maxOverflowGaps bounds the stored periods in which a queue was full. At this limit a new period is merged into the
// latest one, and the events between the two are sent twice.
const maxOverflowGaps = 50

// addGap appends g, or extends the latest gap of the same origin if no refill of that gap has begun and either they
// overlap or the queue stayed full in between (fullSince).
func (s Store) addGap(ctx context.Context, name string, g Gap, fullSince bool) error {
	_, err := kv.Change(ctx, s.floors, floors.QueueGaps.Key(name), func(gaps *[]Gap, _ bool) bool {
		for i, old := range slices.Backward(*gaps) {
			if !old.sameOrigin(g) || old.Holds != g.Holds && !g.Lost { // a gap that holds events must not reach into the future
				continue
			}
			if old.After == 0 && (fullSince || !g.Since.After(old.Until)) || len(*gaps) >= maxOverflowGaps {
				old.After = 0
				old.Start = min(old.Start, g.Start)
				old.Lost = old.Lost && g.Lost
				if g.Since.Before(old.Since) {
					old.Since = g.Since
				}
				if g.Until.After(old.Until) {
					old.Until = g.Until
				}
				(*gaps)[i] = old
				return true
			}
			break
		}
		*gaps = append(*gaps, g)
		return true
	})
	return err
}

// countInGap adds to the number of events that found the queue full, in o's latest [Gap] if one is still open.
func (s Store) countInGap(ctx context.Context, o overflowKey, events int) error {
	_, err := kv.Change(ctx, s.floors, floors.QueueGaps.Key(o.queue), func(gaps *[]Gap, _ bool) bool {
		for i, g := range slices.Backward(*gaps) {
			if g.sameOrigin(Gap{Consumer: o.consumer, Source: o.source}) {
				(*gaps)[i].Events += events
				return true
			}
		}
		return false
	})
	return err
}

// AdvanceGap records the progress of a refill: up to row g.After, or the whole gap if done. Events that were added to
// the gap in the meantime remain to be refilled. If g holds events, rest is what is left of it, or zero.
func (s Store) AdvanceGap(ctx context.Context, name string, g Gap, refilled int, done bool) (rest Gap, err error) {
	_, err = kv.Change(ctx, s.floors, floors.QueueGaps.Key(name), func(gaps *[]Gap, _ bool) bool {
		rest = Gap{}
		i := slices.IndexFunc(*gaps, func(old Gap) bool { return old.covers(g) && old.Since.Equal(g.Since) })
		if i < 0 {
			return false
		}
		if !g.Holds {
			*gaps = slices.Replace(*gaps, i, i+1, advance((*gaps)[i], g, refilled, done)...)
			return true
		}
		left := advanceHold((*gaps)[i], g, refilled, done)
		if len(left) > 0 {
			rest = left[0]
		}
		if done { // the queue's other gaps get their turn
			*gaps = append(slices.Delete(*gaps, i, i+1), left...)
		} else {
			(*gaps)[i] = rest
		}
		return true
	})
	return rest, err
}

// advance returns what a refill of g leaves of a stored gap.
func advance(stored, g Gap, refilled int, done bool) (left []Gap) {
	rest, added := g, stored
	extended := added.Until.After(g.Until)
	if !extended {
		rest.Events = added.Events
	}
	rest.Events = max(rest.Events-refilled, 0)
	if !done {
		left = append(left, rest)
	}
	if extended {
		added.Since = g.Until
		added.After = 0
		added.Events = max(added.Events-g.Events, 0)
		left = append(left, added)
	}
	return left
}
