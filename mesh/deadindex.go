package mesh

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"

	"jetmesh/internal/read"
)

// A deadIndex knows which dead letters an event has, which their subjects do not tell. It
// sees each new dead letter, and notices a deleted one on lookup.
type deadIndex struct {
	mu   sync.Mutex
	seqs map[string][]uint64 // by event id, the oldest first
}

func newDeadIndex() deadIndex { return deadIndex{seqs: map[string][]uint64{}} }

// follow keeps the index up to date until ctx ends.
func (i *deadIndex) follow(ctx context.Context, m *Mesh) {
	letters := read.Source{JS: m.js, Stream: m.Names.DeadStream(), Subject: m.Names.DeadSubject("*", "*", ">"), HeadersOnly: true}
	letters.Follow(ctx, read.Follower{
		Every:  viewFresh,
		Failed: func(err error) { logRare(m.log, err).Msg("index of dead letters is stale, trying again") },
		Begin: func() { // another stream has other numbers
			i.mu.Lock()
			defer i.mu.Unlock()
			i.seqs = map[string][]uint64{}
		},
		Take: func(msg *read.Message) {
			if id := msg.Header.Get(hdrID); id != "" {
				i.mu.Lock()
				defer i.mu.Unlock()
				id = strings.Clone(percentDecode(id))
				i.seqs[id] = append(i.seqs[id], msg.Seq)
			}
		},
	})
}

// DeadLettersOf reads the dead letters of an event, the oldest first, the latest 20 of them. It knows those that were
// stored until some moments ago.
func (v *View) DeadLettersOf(ctx context.Context, eventID string) ([]DeadLetter, error) {
	v.dead.mu.Lock()
	seqs := slices.Clone(v.dead.seqs[eventID])
	v.dead.mu.Unlock()
	var list []DeadLetter
	for _, seq := range seqs[max(0, len(seqs)-20):] {
		d, err := v.m.DeadLetter(ctx, seq)
		switch {
		case errors.Is(err, ErrNoDeadLetter) || err == nil && d.ID != eventID:
			v.dead.forget(eventID, seq)
		case err != nil:
			return list, err
		default:
			list = append(list, d)
		}
	}
	return list, nil
}

func (i *deadIndex) forget(eventID string, seq uint64) {
	i.mu.Lock()
	defer i.mu.Unlock()
	left := slices.DeleteFunc(slices.Clone(i.seqs[eventID]), func(s uint64) bool { return s == seq })
	if i.seqs[eventID] = left; len(left) == 0 {
		delete(i.seqs, eventID)
	}
}

// Settled reports whether a dead letter's event was dispatched or skipped since. Such a letter stays until the next sweep.
func (v *View) Settled(d *DeadLetter) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	r, ok := v.records[d.Subscription+"."+d.ID]
	return ok && r.Closed() && r.Generation >= d.Generation
}
