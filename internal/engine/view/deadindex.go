package view

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"jetmesh/internal/engine/bus"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/message/cloudevent"
	"jetmesh/internal/natsx/mirror"
	"jetmesh/internal/natsx/streamread"
)

// followDead indexes dead letters by event id, which their subjects lack, until ctx ends. A lookup drops deleted
// letters from the index.
func (v *View) followDead(ctx context.Context) {
	letters := streamread.Source{JS: v.bus.JS, Stream: v.bus.Names.DeadStream(), Subject: v.bus.Names.DeadSubject("*", "*", ">"), HeadersOnly: true}
	letters.Follow(ctx, streamread.Follower{
		PollInterval: mirror.MaxAge,
		OnError:      func(err error) { bus.LogTransient(v.bus.Log, err).Msg("index of dead letters is stale, trying again") },
		OnBegin: func() { // a recreated stream reuses sequences
			v.mu.Lock()
			defer v.mu.Unlock()
			v.dead = map[string][]uint64{}
		},
		OnMessage: func(msg *streamread.Message) {
			v.mu.Lock()
			defer v.mu.Unlock()
			// The id is "" for a malformed message, which a search must still find.
			id := strings.Clone(cloudevent.PercentDecode(msg.Header.Get(cloudevent.HdrID)))
			v.dead[id] = append(v.dead[id], msg.Seq)
		},
	})
}

// lettersOf returns the sequences of an event's dead letters, including deleted ones.
func (v *View) lettersOf(eventID string) []uint64 {
	v.mu.Lock()
	defer v.mu.Unlock()
	return slices.Clone(v.dead[eventID])
}

// DeadLettersOf reads an event's latest 20 dead letters, oldest first. It may miss one that was stored a moment ago.
func (v *View) DeadLettersOf(ctx context.Context, eventID string) ([]meshtype.DeadLetter, error) {
	seqs := v.lettersOf(eventID)
	var list []meshtype.DeadLetter
	for _, seq := range seqs[max(0, len(seqs)-20):] {
		d, err := v.letters.DeadLetter(ctx, seq)
		switch {
		case errors.Is(err, meshtype.ErrNoDeadLetter) || err == nil && d.ID != eventID:
			v.forgetDead(eventID, seq)
		case err != nil:
			return list, err
		default:
			list = append(list, d)
		}
	}
	return list, nil
}

// DeadAtOwners returns the ids of one outbox's events that are unsettled at their owner and may have a dead letter, the
// latest letter first. own lists the outbox's source ids.
func (v *View) DeadAtOwners(own []string) []string {
	latest := map[string]uint64{}
	v.mu.Lock()
	if len(v.dead) > 0 {
		for _, r := range v.mirror.Data().records {
			if seqs := v.dead[r.EventID]; len(seqs) > 0 && !r.Closed() && slices.Contains(own, r.Source) && !v.isQueueLocked(r.Subscription) {
				latest[r.EventID] = seqs[len(seqs)-1]
			}
		}
	}
	v.mu.Unlock()
	return slices.SortedFunc(maps.Keys(latest), func(a, b string) int { return cmp.Compare(latest[b], latest[a]) })
}

func (v *View) forgetDead(eventID string, seq uint64) {
	v.mu.Lock()
	defer v.mu.Unlock()
	left := slices.DeleteFunc(slices.Clone(v.dead[eventID]), func(s uint64) bool { return s == seq })
	v.dead[eventID] = left
	if len(left) == 0 {
		delete(v.dead, eventID)
	}
}

// Settled reports whether a dead letter's event was dispatched or skipped since. Such a letter stays until the next
// sweep.
func (v *View) Settled(d *meshtype.DeadLetter) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	r, ok := v.mirror.Data().records[d.Subscription+"."+d.ID]
	return ok && r.Closed() && r.Generation >= d.Generation
}
