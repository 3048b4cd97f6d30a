package marks

import (
	"bytes"
	"cmp"
	"context"
	"slices"
	"time"

	"jetmesh/internal/natsx/floors"
	"jetmesh/internal/natsx/kv"
)

// A Store has the copies of marks and the losses, in the bucket mesh-floors.
type Store struct {
	bucket *kv.Bucket
	now    func() time.Time
}

// In returns the store in a bucket. now is the mesh's clock.
func In(bucket *kv.Bucket, now func() time.Time) Store { return Store{bucket, now} }

// Losses reads all losses.
func (s Store) Losses(ctx context.Context) (all Losses, err error) {
	_, _, err = s.bucket.Load(ctx, floors.Losses, &all)
	return all, err
}

// HasRun reports whether a subscription has lately run on the database that has a mark and a home.
func (s Store) HasRun(ctx context.Context, id, home, subscription string) (bool, error) {
	var m mark
	if _, _, err := s.bucket.Load(ctx, floors.Mark.Key(id), &m); err != nil || m.Home != home {
		return false, err
	}
	for _, r := range m.Readers {
		if r.Subscription == subscription && m.At.Sub(r.SeenAt) <= 2*restingInterval {
			return true, nil
		}
	}
	return false, nil
}

// Change lets fn change the losses, settles them, and stores them if they differ. fn may be called several times. A change
// that would leave a repair no room for its reports fails with a [TooLargeError].
func (s Store) Change(ctx context.Context, fn func(*Losses)) (Losses, error) {
	var refusal error
	all, err := kv.Change(ctx, s.bucket, floors.Losses, func(all *Losses, _ bool) bool {
		refusal = nil
		before := all.Clone()
		fn(all)
		all.Settle(s.now().UTC())
		if bytes.Equal(before.encode(), all.encode()) {
			return false
		}
		if all.reservedSize() > before.reservedSize() {
			refusal = s.MakeRoom(ctx, all)
		}
		return refusal == nil
	})
	return all, cmp.Or(err, refusal)
}

// NoteRefill stores a refill that has just ended. It replaces those that it includes.
func (s Store) NoteRefill(ctx context.Context, r Refill) error {
	r.At = s.now().UTC()
	_, err := s.Change(ctx, func(all *Losses) {
		all.Refills = slices.DeleteFunc(all.Refills, func(earlier Refill) bool {
			return earlier.Reader == r.Reader && slices.Equal(earlier.Sources, r.Sources) && !r.From.After(earlier.From) && !r.To.Before(earlier.To)
		})
		all.Refills = append(all.Refills, r)
		all.Refills = all.Refills[max(0, len(all.Refills)-maxRefills):]
	})
	return err
}

// maxRefills bounds the document if a script refills all the time.
const maxRefills = 200
