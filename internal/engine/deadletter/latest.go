package deadletter

import (
	"context"
	"slices"

	"jetmesh/internal/engine/meshtype"
)

// maxRunGap is how many letters between two wanted ones are read rather than skipped by a further request.
const maxRunGap = 500

// A latestFilter drops the dead letters whose event has a later one at the same subscription. It serves one search.
type latestFilter struct {
	store     *Store
	subjects  []string
	lettersOf func(eventID string) []uint64
	latest    map[exhaustion]uint64 // among the letters read so far
}

type exhaustion struct{ subscription, eventID string }

// apply filters the letters of a window that ends before below. Windows must come newest first.
func (f *latestFilter) apply(ctx context.Context, window []meshtype.DeadLetter, below uint64) ([]meshtype.DeadLetter, error) {
	f.note(window)
	// The index knows neither a letter's subscription nor whether it still exists, so later letters must be read.
	var later []uint64
	for i := range window {
		if d := &window[i]; d.ID != "" && !f.superseded(d) {
			later = append(later, slices.DeleteFunc(f.lettersOf(d.ID), func(seq uint64) bool { return seq < below })...)
		}
	}
	slices.Sort(later)
	for len(later) > 0 {
		n := 1
		for n < len(later) && later[n]-later[n-1] <= maxRunGap {
			n++
		}
		found, err := f.store.deadBetween(ctx, f.subjects, later[0], later[n-1]+1)
		if err != nil {
			return nil, err
		}
		f.note(found)
		later = later[n:]
	}
	return slices.DeleteFunc(window, func(d meshtype.DeadLetter) bool { return f.superseded(&d) }), nil
}

func (f *latestFilter) note(letters []meshtype.DeadLetter) {
	for i := range letters {
		if d := &letters[i]; d.ID != "" { // a malformed message has no id
			key := exhaustion{d.Subscription, d.ID}
			f.latest[key] = max(f.latest[key], d.Seq)
		}
	}
}

func (f *latestFilter) superseded(d *meshtype.DeadLetter) bool {
	return f.latest[exhaustion{d.Subscription, d.ID}] > d.Seq
}
