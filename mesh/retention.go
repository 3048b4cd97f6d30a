package mesh

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/jsx/kv"
	"jetmesh/internal/jsx/streamread"
	"jetmesh/mesh/meshtype"
)

// EachRecord reads every failure record, in no order that counts, and calls fn with it and the revision
// that [engine.ForgetRecord] wants. fn must return soon.
func (l *Ledger) EachRecord(ctx context.Context, fn func(rec *meshtype.Record, revision uint64)) error {
	return l.each(ctx, l.RecordSubject("*", "*"), func(msg *streamread.Message) {
		if msg.Deleted() {
			return
		}
		rec := &meshtype.Record{}
		if json.Unmarshal(msg.Data, rec) == nil && rec.EventID != "" {
			fn(rec, msg.Seq)
		}
	})
}

// ForgetRecord deletes a failure record and the decision it states, unless the record has changed since the given
// revision.
func (l *Ledger) ForgetRecord(ctx context.Context, subscription, eventID string, revision uint64) error {
	// A decision is stored before its record, so one that is newer than the record stays, too.
	return kv.Purge(ctx, l.bus.JS, l.Stream, kv.Version{Subject: l.RecordSubject(subscription, eventID), Revision: revision},
		kv.Version{Subject: l.decisionSubject(subscription, eventID), Revision: revision})
}

// Outstanding is when the oldest message was published, of one consumer and type, that a subscription may not have
// acked yet; the zero time if there is none. It errs on the side of too old.
func (reg *Registry) Outstanding(ctx context.Context, subscription, consumer, eventType string) (oldest time.Time, err error) {
	stream, err := reg.bus.JS.Stream(ctx, reg.bus.Names.EventsStream())
	if err != nil {
		return oldest, fmt.Errorf("mesh: open stream %s: %w", reg.bus.Names.EventsStream(), err)
	}
	floor := uint64(0) // without a durable, everything may come to one that is made anew
	for _, name := range []string{reg.bus.Names.OwnerDurable(subscription), reg.bus.Names.TapDurable(subscription)} {
		info, err := reg.durableInfo(ctx, name)
		if errors.Is(err, jetstream.ErrConsumerNotFound) {
			continue
		}
		if err != nil {
			return oldest, err
		}
		if info.NumPending == 0 && info.NumAckPending == 0 {
			return oldest, nil
		}
		floor = info.AckFloor.Stream
	}
	for _, subject := range []string{reg.bus.Names.EventSubject(consumer, eventType), reg.bus.Names.ReplaySubject(subscription, consumer, eventType)} {
		msg, err := streamread.First(ctx, stream, subject, floor+1)
		if err != nil {
			return oldest, err
		}
		if msg != nil && (oldest.IsZero() || msg.Time.Before(oldest)) {
			oldest = msg.Time
		}
	}
	return oldest, nil
}

// deadWindow is how many numbers of the dead letters' stream are looked through at once.
const deadWindow = 1000

// DeadLettersFrom reads dead letters without their payloads, oldest first, from a number in their stream on: some
// at once, and the number to go on from, which is 0 at the end.
func (st *Store) DeadLettersFrom(ctx context.Context, seq uint64) (letters []meshtype.DeadLetter, next uint64, err error) {
	stream, err := st.bus.JS.Stream(ctx, st.bus.Names.DeadStream())
	if err != nil {
		return nil, 0, fmt.Errorf("mesh: open stream %s: %w", st.bus.Names.DeadStream(), err)
	}
	state := stream.CachedInfo().State
	seq = max(seq, state.FirstSeq, 1)
	if seq > state.LastSeq {
		return nil, 0, nil
	}
	all := st.bus.Names.DeadSubject("*", "*", ">")
	if letters, err = st.deadBetween(ctx, []string{all}, seq, seq+deadWindow); err != nil {
		return nil, 0, err
	}
	if next = seq + deadWindow; next > state.LastSeq {
		next = 0
	}
	return letters, next, nil
}
