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
	ReviewedAt time.Time `json:"reviewedAt,omitzero"` // when an operator last saw the vanished events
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

// NoteRewind stores the former ids of an outbox, and the period if its loss is proven. Its relay must do so before it sends another event.
func (s Store) NoteRewind(ctx context.Context, source string, former []string, p Period, proven bool) error {
	return s.changeRewind(ctx, source, func(r *Rewind) {
		r.Former = former
		switch {
		case !proven:
		case r.Alarming():
			r.Proven = p.Including(&r.Proven)
		default:
			r.Proven = p
		}
	})
}

// Review ends the alarm of an outbox.
func (s Store) Review(ctx context.Context, source string) error {
	return s.changeRewind(ctx, source, func(r *Rewind) { r.ReviewedAt = s.now().UTC() })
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
