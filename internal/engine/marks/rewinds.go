package marks

import (
	"bytes"
	"context"
	"encoding/json"
	"maps"
	"time"

	"jetmesh/internal/natsx/floors"
	"jetmesh/internal/natsx/kv"
)

// alarmRetention ends an alarm that no operator has looked at.
const alarmRetention = 400 * 24 * time.Hour

// Rewinds is the one document about the databases of a mesh that may lack commits.
type Rewinds struct {
	Outboxes map[string]*Rewind `json:"outboxes,omitempty"` // by source id
	Changes  map[string]*Change `json:"changes,omitempty"`  // the latest of each database, by its mark's id
}

// A Rewind describes an outbox that has lost events, or may have. In a period, Until is the last sign of the former
// history, and NoticedAt comes before the first event of the new one.
type Rewind struct {
	Former     []string  `json:"former,omitempty"`    // the source ids under which it may have sent the lost events
	Proven     Period    `json:"proven,omitzero"`     // the latest period in which commits are known to be lost
	ReviewedAt time.Time `json:"reviewedAt,omitzero"` // when an operator last saw the vanished events; table meta has it too
}

// Alarming reports whether the outbox has lost commits since an operator last looked.
func (r *Rewind) Alarming() bool { return r.Proven.Until.After(r.ReviewedAt) }

// Former returns the ids that an outbox had before it went back in time.
func (all Rewinds) Former(source string) []string {
	if r := all.Outboxes[source]; r != nil {
		return r.Former
	}
	return nil
}

// Rewinds reads the mesh's rewinds.
func (s Store) Rewinds(ctx context.Context) (all Rewinds, err error) {
	_, _, err = s.bucket.Load(ctx, floors.Rewinds, &all)
	return all, err
}

// A FoundRewind is what a relay has found on a database that may lack commits.
type FoundRewind struct {
	Period
	Proven bool
	// These are the outbox's last review according to NATS, and according to the database, which must be read later.
	Reviewed, KeptReview time.Time
}

// NoteRewind stores the former ids of an outbox, and the period if its loss is proven. Its relay must do so before it sends another event.
//
// A review covers only the history that has it. A database that lacks the last review went back in time after that.
func (s Store) NoteRewind(ctx context.Context, source string, former []string, found FoundRewind) error {
	return s.changeRewind(ctx, source, func(r *Rewind) {
		r.Former = former
		if !found.Proven {
			return
		}
		p := found.Period
		if r.Alarming() {
			p = p.Including(&r.Proven)
		}
		if found.KeptReview.Before(found.Reviewed) {
			p = p.Including(&Period{Since: p.Since, Until: found.Reviewed})
		}
		r.Proven = p
		if !r.ReviewedAt.After(found.Reviewed) { // or another review has come meanwhile
			r.ReviewedAt = found.KeptReview
		}
	})
}

// ReviewedAt returns the time of an outbox's last review, or zero.
func (all Rewinds) ReviewedAt(source string) time.Time {
	if r := all.Outboxes[source]; r != nil {
		return r.ReviewedAt
	}
	return time.Time{}
}

// Review ends the alarm of an outbox for the losses up to a time.
func (s Store) Review(ctx context.Context, source string, at time.Time) error {
	return s.changeRewind(ctx, source, func(r *Rewind) { r.ReviewedAt = at.UTC() })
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
		if now.Sub(r.Proven.NoticedAt) > alarmRetention {
			r.Proven = Period{}
		}
		return len(r.Former) == 0 && r.Proven.NoticedAt.IsZero() && now.Sub(r.ReviewedAt) > ReportRetention
	})
}
