package mesh

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine/taptypes"
	"jetmesh/internal/jsx/kv"
	"jetmesh/internal/jsx/streamread"
)

// RenameSubscription gives a subscription another name. Its place, failure records, open decisions
// and replays under way go along; its dead letters keep the old name and are listed under both. A
// process that still runs it under the old name gets an error that says so. It refuses with [ErrInUse] while
// the subscription is consumed, unless forced: then the events being handled run again.
//
// After a failure, call it again to resume.
func (m *Mesh) RenameSubscription(ctx context.Context, from, to string, force bool) error {
	if !validName(to, maxConsumer) {
		return fieldErrorf("name", "must be 1 to 64 of A-Z a-z 0-9 _ -, not %.80q", to)
	}
	if from == to {
		return fieldErrorf("name", "is %s already", to)
	}
	old, err := m.Subscription(ctx, from)
	if err != nil {
		return err
	}
	if f := old.Floor; f != nil && f.RenamedTo != "" && f.RenamedTo != to {
		return fmt.Errorf("mesh: subscription %s was renamed to %s before", from, f.RenamedTo)
	}
	switch other, err := m.Subscription(ctx, to); {
	case errors.Is(err, ErrNoSubscription):
	case err != nil:
		return err
	case other.Floor == nil || !slices.ContainsFunc(other.Floor.Renames, func(r Rename) bool { return r.From == from }):
		return fmt.Errorf("mesh: there is a subscription %s already", to)
	}
	if err := m.checkIdle(ctx, old, force); err != nil {
		return err
	}
	if err := m.checkpoints.claim(ctx, old.Kind, to, nil); err != nil {
		return err
	}

	// The checkpoint under the old name, which from now on keeps the old name's processes out.
	oldDurable := durableName(m.Names, old.Kind, from)
	var ackWait time.Duration
	if old.Durable != nil {
		info, err := m.durableInfo(ctx, oldDurable)
		if err != nil {
			return err
		}
		ackWait = info.Config.AckWait
		if _, err := m.checkpointNow(ctx, oldDurable); err != nil {
			return err
		}
	}
	checkpoint, err := kv.Change(ctx, m.checkpoints.Bucket, oldDurable, func(f *Checkpoint, _ bool) bool { f.RenamedTo = to; return true })
	if err != nil {
		return err
	}
	if err := m.deleteDurable(ctx, oldDurable); err != nil {
		return err
	}
	copied, err := m.moveRecords(ctx, from, to, nil)
	if err != nil {
		return err
	}
	if err := m.moveReplays(ctx, checkpoint, from, to); err != nil {
		return err
	}
	if a, err := m.assignment(ctx, from); err != nil {
		return err
	} else if a.ID != "" {
		if _, err := m.assign(ctx, to, func(next *assignment) { *next = a }); err != nil {
			return err
		}
	}
	if err := taptypes.Rename(ctx, m.checkpoints.Bucket, from, to); err != nil {
		return err
	}

	checkpoint.Subscription, checkpoint.RenamedTo = to, ""
	checkpoint.Renames = append(checkpoint.Renames, Rename{From: from, At: time.Now()})
	_, err = kv.Change(ctx, m.checkpoints.Bucket, durableName(m.Names, old.Kind, to), func(f *Checkpoint, found bool) bool {
		*f = checkpoint
		return !found
	})
	if err != nil {
		return err
	}
	if old.Kind == KindOwner {
		if err := m.checkpoints.transfer(ctx, checkpoint.Consumers, to); err != nil {
			return err
		}
	}
	if ackWait > 0 {
		if err := m.makeDurable(ctx, checkpoint, ackWait); err != nil {
			return err
		}
	}
	if _, revision, err := m.ledger.readLease(ctx, from); err != nil {
		return err
	} else if revision > 0 {
		copied = append(copied, kv.Version{Subject: m.ledger.Subject(leaseKey(from)), Revision: revision}) // nobody needs it under the new name
	}
	if err := kv.Purge(ctx, m.js, m.ledger.Stream, copied...); err != nil {
		return err
	}
	return m.checkpoints.release(ctx, nameKey(from), from)
}

// moveRecords copies records and open decisions to another name; those that were copied before stay. It leaves out the records of
// consumers that the subscription keeps, and returns the keys that it needs no more.
func (m *Mesh) moveRecords(ctx context.Context, from, to string, keeps []string) (copied []kv.Version, err error) {
	var records, decisions []*streamread.Message
	if err := m.ledger.each(ctx, m.ledger.subject(from, "*"), func(msg *streamread.Message) { records = append(records, msg) }); err != nil {
		return nil, err
	}
	if err := m.ledger.each(ctx, m.ledger.decisionSubject(from, "*"), func(msg *streamread.Message) { decisions = append(decisions, msg) }); err != nil {
		return nil, err
	}
	for _, msg := range records {
		var r Record
		readable := !msg.Deleted() && json.Unmarshal(msg.Data, &r) == nil
		if slices.Contains(keeps, r.Consumer) {
			continue
		}
		if copied = append(copied, kv.Version{Subject: msg.Subject, Revision: msg.Seq}); !readable {
			continue
		}
		r.Subscription = to
		if _, err := m.ledger.put(ctx, &r, 0); err != nil && !errors.Is(err, ErrConflict) {
			return nil, err
		}
	}
	for _, msg := range decisions {
		if len(keeps) == 0 { // otherwise both have the decision, and a relay closes it where there is no record
			copied = append(copied, kv.Version{Subject: msg.Subject, Revision: msg.Seq})
		}
		var d decisionsWire
		if json.Unmarshal(msg.Data, &d) != nil || cmp.Or(d.Batch, d.EventID) == "" {
			continue
		}
		d.Subscription = to
		if err := m.openDecision(ctx, d); err != nil {
			return nil, err
		}
	}
	return copied, nil
}

// MoveReplays republishes a subscription's replay messages in a half-open range of
// sequences at the stream's end. Call it before trimming that range.
func (m engine) MoveReplays(ctx context.Context, subscription string, from, below uint64) error {
	stream, err := m.Events(ctx)
	if err != nil {
		return err
	}
	return m.copyReplays(ctx, stream, from, below, subscription, subscription)
}

func (m *Mesh) copyReplays(ctx context.Context, stream jetstream.Stream, next, below uint64, from, to string) error {
	return eachReplay(ctx, stream, m.Names.ReplayFilter(from), next, below, func(msg *jetstream.RawStreamMsg, e Event) error {
		id := fmt.Sprintf("%s#%s#%d", e.ID, to, e.Generation)
		if from == to { // the server may remember the first one's
			id += fmt.Sprintf("#%d", msg.Sequence)
		}
		return m.js.Store(ctx, e.Message(m.Names.ReplaySubject(to, e.Consumer, e.Type), id))
	})
}

// eachReplay calls fn with the matching events in a half-open range of sequences.
func eachReplay(ctx context.Context, stream jetstream.Stream, filter string, next, below uint64, fn func(*jetstream.RawStreamMsg, Event) error) error {
	for {
		msg, err := streamread.First(ctx, stream, filter, next)
		if msg == nil || msg.Sequence >= below {
			return err
		}
		next = msg.Sequence + 1
		e, err := ParseMessage(msg.Header, msg.Data)
		if err != nil {
			continue // it was never one of ours
		}
		if err := fn(msg, e); err != nil {
			return err
		}
	}
}

// formerNames are the names that a subscription had before.
func (m *Mesh) formerNames(ctx context.Context, subscription string) ([]string, error) {
	var names []string
	for _, kind := range []string{KindOwner, KindTap} {
		var f Checkpoint
		if _, _, err := m.checkpoints.Load(ctx, durableName(m.Names, kind, subscription), &f); err != nil {
			return nil, err
		}
		for _, r := range f.Renames {
			names = append(names, r.From)
		}
	}
	return names, nil
}

// moveReplays republishes the old name's possibly unacked replays to the new name.
func (m *Mesh) moveReplays(ctx context.Context, checkpoint Checkpoint, from, to string) error {
	stream, err := m.Events(ctx)
	if err != nil {
		return err
	}
	next := uint64(1)
	if sameStream(&checkpoint, stream.CachedInfo()) {
		next = checkpoint.Seq + 1
	}
	return m.copyReplays(ctx, stream, next, math.MaxUint64, from, to)
}

// transfer gives the claims on consumers to an owner, whoever holds them.
func (f checkpoints) transfer(ctx context.Context, consumers []string, to string) error {
	for _, consumer := range consumers {
		if err := f.Set(ctx, ownerKey(consumer), claim{Subscription: to, Kind: KindOwner, At: time.Now()}); err != nil {
			return err
		}
	}
	return nil
}
