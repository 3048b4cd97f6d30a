package marks

import (
	"bytes"
	"context"
	"encoding/json"
	"maps"
	"slices"
	"time"

	"jetmesh/internal/natsx/floors"
	"jetmesh/internal/natsx/kv"
)

const (
	// rewindRetention outlasts the inbox notes of the lost events.
	rewindRetention = 400 * 24 * time.Hour
	// maxPeriods bounds the periods of one outbox. The oldest are joined, which can only find more clashes.
	maxPeriods = 4
	// maxLag is how long after a loss a subscriber may still handle a lost event whose id tells no time.
	maxLag = 7 * 24 * time.Hour
)

// Rewinds is the one document about the databases of a mesh that may lack commits.
type Rewinds struct {
	Outboxes map[string]*Rewind `json:"outboxes,omitempty"` // by source id
	Changes  map[string]*Change `json:"changes,omitempty"`  // the latest of each database, by its mark's id
}

// A Rewind has the periods whose events an outbox has lost, or may have lost. Until is the last sign of the former
// history, and NoticedAt comes before the first event of the new one.
type Rewind struct {
	Former     []string  `json:"former,omitempty"`    // the source ids under which it may have sent the lost events
	Periods    []Period  `json:"periods,omitempty"`   // the oldest first
	Proven     Period    `json:"proven,omitzero"`     // the latest in which commits are known to be lost
	ReviewedAt time.Time `json:"reviewedAt,omitzero"` // when an operator last saw the vanished events
}

// Alarming reports whether the outbox has lost commits since an operator last looked.
func (r *Rewind) Alarming() bool { return r.Proven.Until.After(r.ReviewedAt) }

// MayHaveLost reports whether an event may be among the lost ones, if it was handled at a time. written is zero if unknown.
// The bounds are wide, since only an event without a row leaves its key to another.
func (r *Rewind) MayHaveLost(written, handled time.Time) bool {
	return r != nil && slices.ContainsFunc(r.Periods, func(p Period) bool {
		beforeEnd := written.Before(p.NoticedAt.Add(Margin))
		if written.IsZero() {
			beforeEnd = handled.Before(p.NoticedAt.Add(maxLag))
		}
		return beforeEnd && handled.After(p.Since.Add(-Margin))
	})
}

func (r *Rewind) add(p Period) {
	r.Periods = append(r.Periods, p)
	if len(r.Periods) > maxPeriods {
		r.Periods[1] = r.Periods[1].Including(&r.Periods[0])
		r.Periods = r.Periods[1:]
	}
}

// Rewinds reads the mesh's rewinds.
func (s Store) Rewinds(ctx context.Context) (all Rewinds, err error) {
	_, _, err = s.bucket.Load(ctx, floors.Rewinds, &all)
	return all, err
}

// NoteRewind stores a period that an outbox may have lost. Its relay must do so before it sends another event.
func (s Store) NoteRewind(ctx context.Context, source string, former []string, p Period, proven bool) error {
	return s.changeRewind(ctx, source, func(r *Rewind) {
		r.Former = former
		r.add(p)
		switch {
		case !proven:
		case r.Alarming():
			r.Proven = p.Including(&r.Proven)
		default:
			r.Proven = p
		}
	})
}

// Review ends the alarm of an outbox. found is the period that the operator's command knows to be lost, and may be zero.
func (s Store) Review(ctx context.Context, source string, found Period) error {
	return s.changeRewind(ctx, source, func(r *Rewind) {
		r.ReviewedAt = s.now().UTC()
		if !found.Since.IsZero() && !slices.ContainsFunc(r.Periods, func(p Period) bool { return p.Covers(found) }) {
			r.add(found)
		}
	})
}

func (s Store) changeRewind(ctx context.Context, source string, fn func(*Rewind)) error {
	return s.changeRewinds(ctx, func(all *Rewinds) {
		if all.Outboxes[source] == nil {
			all.Outboxes[source] = new(Rewind)
		}
		fn(all.Outboxes[source])
	})
}

// changeRewinds lets fn change the document, and drops what is past its retention. fn may be called several times.
func (s Store) changeRewinds(ctx context.Context, fn func(*Rewinds)) error {
	_, err := kv.Change(ctx, s.bucket, floors.Rewinds, func(all *Rewinds, _ bool) bool {
		before, _ := json.Marshal(all) // storing it would report an error
		if all.Outboxes == nil {
			all.Outboxes = map[string]*Rewind{}
		}
		if all.Changes == nil {
			all.Changes = map[string]*Change{}
		}
		fn(all)
		all.dropOld(s.now())
		after, _ := json.Marshal(all)
		return !bytes.Equal(before, after)
	})
	return err
}

func (all *Rewinds) dropOld(now time.Time) {
	maps.DeleteFunc(all.Changes, func(_ string, c *Change) bool { return now.Sub(c.NoticedAt) > ReportRetention })
	maps.DeleteFunc(all.Outboxes, func(_ string, r *Rewind) bool {
		r.Periods = slices.DeleteFunc(r.Periods, func(p Period) bool { return now.Sub(p.NoticedAt) > rewindRetention })
		return len(r.Periods) == 0 && now.Sub(r.ReviewedAt) > ReportRetention
	})
}
