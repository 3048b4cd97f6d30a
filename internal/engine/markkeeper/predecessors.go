package markkeeper

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/clockskew"
	"jetmesh/internal/engine/handlerdb"
	"jetmesh/internal/engine/ledger"
	"jetmesh/internal/engine/marks"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/taps"
	"jetmesh/internal/engine/wire"
	"jetmesh/internal/natsx/streamread"
	"jetmesh/mesh"
)

// After a change of server, the process that has lost an effect may be slow to say so, or dead. But the relay sends an
// aggregate's event only after the earlier ones are settled. So an earlier event without a note or a failure proves a loss.

const (
	// A message from before the latest marked work may still have been running, if it is recent by both measures.
	lookBack     = 1000 // stream sequences
	lookBackTime = time.Minute

	listingTimeout = 5 * time.Second // handlers wait meanwhile
)

type lineKey struct{ source, consumer, aggregateType, aggregateID string }

func lineOf(e *mesh.Event) lineKey {
	return lineKey{e.Source, e.Consumer, e.AggregateType, e.AggregateID}
}

// A sentEvent is an event that was sent in its line before the change of server.
type sentEvent struct {
	line      lineKey
	id        string
	place     int64
	streamSeq uint64
	notedFor  string
	keys      []marks.NoteKey // its note has one of them
}

// unnoted is a keeper's list of the sent events that had no note when it looked.
type unnoted struct {
	change *marks.Change
	byLine map[lineKey][]sentEvent
}

// listUnnoted fills k.unnoted once for each change of server that is in doubt, and empties it afterwards.
func (k *keeper) listUnnoted(ctx context.Context) error {
	next := unnoted{change: k.mark.Doubted()}
	if next.change != nil {
		if known := k.unnoted.change; known != nil && known.Counter == next.change.Counter {
			return nil
		}
		next.byLine = map[lineKey][]sentEvent{}
		reading, cancel := context.WithTimeout(ctx, listingTimeout)
		defer cancel()
		listed := map[readerKey]bool{}
		for _, h := range k.keepers.handlers {
			reader := readerKey{h.Subscription, h.Consumer}
			if _, known := next.change.Reaches[h.Consumer]; !known || listed[reader] || k.keepers.byDatabase[h.DB] != k {
				continue
			}
			listed[reader] = true
			sent, err := k.readSent(reading, reader, next.change)
			if err == nil || reading.Err() != nil { // a part is better than none
				sent, err = withoutNotes(ctx, k.mark.DB, h.Subscription, sent)
			}
			if err != nil {
				return fmt.Errorf("look for the notes of the last events of %s: %w", h.Subscription, err)
			}
			for _, e := range sent {
				next.byLine[e.line] = append(next.byLine[e.line], e)
			}
		}
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.unnoted = next
	return nil
}

// readSent returns a reader's events that were delivered before a change, and that the mark may not cover.
func (k *keeper) readSent(ctx context.Context, reader readerKey, change *marks.Change) (sent []sentEvent, err error) {
	b := k.keepers.bus
	stream, err := b.Events(ctx)
	if err != nil {
		return nil, err
	}
	durable, err := stream.Consumer(ctx, b.Names.OwnerDurable(reader.subscription))
	if errors.Is(err, jetstream.ErrConsumerNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	reach := change.Reaches[reader.consumer]
	take := func(m *streamread.Message) bool {
		isRecent := reach.Latest > 0 && m.Seq >= reach.Latest || m.Time.After(change.Since.Add(-lookBackTime))
		if isRecent && !m.Time.Before(reach.Since) && m.Header.Get(wire.HeaderAfter) == wire.AfterNothing {
			for _, e := range wire.EventsOf(m.Header, m.Data) {
				if k.handles(reader.subscription, &e) {
					sent = append(sent, describeSent(&e, m.Seq))
				}
			}
		}
		return len(sent) < maxEffects && m.Time.Before(change.NoticedAt.Add(clockskew.Servers))
	}
	from := max(max(reach.Latest, lookBack)-lookBack, reach.First)
	for _, subject := range []string{b.Names.ConsumerFilter(reader.consumer), b.Names.ReplaySubject(reader.subscription, reader.consumer, ">")} {
		source := streamread.Source{JS: b.JS, Stream: b.Names.EventsStream(), Subject: subject, Opened: stream}
		if err := source.Between(ctx, from, durable.CachedInfo().Delivered.Stream+1, take); err != nil {
			return sent, err
		}
	}
	return sent, nil
}

func describeSent(e *mesh.Event, streamSeq uint64) sentEvent {
	shown := taps.Original(e)
	sent := sentEvent{line: lineOf(e), id: e.ID, place: e.Sequence, streamSeq: streamSeq, notedFor: shown.Consumer}
	for _, key := range []string{cmp.Or(shown.IdempotencyKey, "#"+shown.ID), "#" + shown.ID} {
		sent.keys = append(sent.keys, marks.NoteKey{Type: e.Type, Key: key})
	}
	sent.keys = slices.Compact(sent.keys)
	return sent
}

// handles reports whether the event's handler is transactional on the keeper's database.
func (k *keeper) handles(subscription string, e *mesh.Event) bool {
	for _, eventType := range []string{e.Type, mesh.AnyType} {
		for _, h := range k.keepers.handlers {
			if h.Subscription == subscription && h.Consumer == e.Consumer && h.EventType == eventType {
				return k.keepers.byDatabase[h.DB] == k
			}
		}
	}
	return false
}

func withoutNotes(ctx context.Context, db marks.Database, subscription string, sent []sentEvent) (rest []sentEvent, err error) {
	byConsumer := map[string][]sentEvent{}
	for _, e := range sent {
		byConsumer[e.notedFor] = append(byConsumer[e.notedFor], e)
	}
	for consumer, list := range byConsumer {
		var keys []marks.NoteKey
		for _, e := range list {
			keys = append(keys, e.keys...)
		}
		notes, err := marks.ReadNotes(ctx, db, subscription, consumer, keys)
		if err != nil {
			return nil, err
		}
		for _, e := range list {
			if !slices.ContainsFunc(notes[:len(e.keys)], func(n *marks.Note) bool { return n != nil }) {
				rest = append(rest, e)
			}
			notes = notes[len(e.keys):]
		}
	}
	return rest, nil
}

// MissesEarlier reports whether the database lacks the effect of an earlier event of e's aggregate. The keeper then stores
// that loss. e must be the head of its line, in the message with the given stream sequence.
func (ks *Keepers) MissesEarlier(ctx context.Context, db handlerdb.Database, s handlerdb.Session, subscription string, e *mesh.Event, streamSeq uint64) bool {
	k := ks.byDatabase[db]
	if k == nil {
		return false
	}
	k.mu.Lock()
	change, standing, earlier := k.unnoted.change, k.standing, slices.Clone(k.unnoted.byLine[lineOf(e)])
	k.mu.Unlock()
	earlier = slices.DeleteFunc(earlier, func(other sentEvent) bool {
		return other.id == e.ID || other.place >= e.Sequence || other.streamSeq > streamSeq
	})
	if len(earlier) == 0 {
		return false
	}
	lost, err := ks.firstLost(ctx, s, standing, subscription, earlier)
	if err != nil {
		ks.bus.Log.Debug().Err(err).Msg("cannot look for the notes of an aggregate's earlier events")
	}
	if lost == nil {
		return false
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	delete(k.unnoted.byLine, lost.line) // the keeper decides from here on
	k.unmarked.suspect = true
	k.unmarked.noteEffect(readerKey{subscription, e.Consumer}, marks.Effect{NoteKey: lost.keys[0], Source: e.Source, Began: change.Since, Ended: change.NoticedAt})
	k.doubts++
	k.wake.Send()
	return true
}

// firstLost returns a settled event that has neither a note nor a reason to lack one, or nil.
func (ks *Keepers) firstLost(ctx context.Context, s handlerdb.Session, standing marks.Standing, subscription string, settled []sentEvent) (*sentEvent, error) {
	ctx, cancel := context.WithTimeout(ctx, sessionTimeout)
	defer cancel()
	settled, err := withoutNotes(ctx, s, subscription, settled)
	for _, e := range settled {
		rec, _, err := ledger.New(ks.bus).Record(ctx, subscription, e.id)
		if err != nil {
			return nil, err
		}
		if rec == nil || rec.Status == meshtype.RecordDispatched && rec.DecidedBy == "" && rec.OnExhausted.State == "" {
			if doubted, err := standing.IsDoubted(ctx, ks.store); !doubted { // an operator has accepted the loss
				return nil, err
			}
			return &e, nil
		}
	}
	return nil, err
}
