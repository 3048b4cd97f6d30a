package registry

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine/binding"
	"jetmesh/internal/engine/check"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/readers"
	"jetmesh/internal/engine/wire"
	"jetmesh/internal/message/bounds"
	"jetmesh/internal/natsx/floors"
	"jetmesh/internal/natsx/kv"
	"jetmesh/internal/natsx/streamread"
	"jetmesh/mesh"
)

// RenameSubscription renames a subscription, which keeps its position, failure records, open decisions and pending
// replays. Its dead letters keep the old name and are listed under both. A process that still uses the old name gets an
// error that reports the rename. While a process consumes the subscription, RenameSubscription returns [meshtype.ErrInUse]
// unless force is set; with force, the events being handled run again.
//
// After a failure, call it again to resume.
func (reg *Registry) RenameSubscription(ctx context.Context, from, to string, force bool) error {
	if !bounds.ValidName(to, bounds.MaxConsumer) {
		return check.Errorf("name", "must be 1 to 64 of A-Z a-z 0-9 _ -, not %.80q", to)
	}
	if from == to {
		return check.Errorf("name", "is %s already", to)
	}
	old, err := reg.Subscription(ctx, from)
	if err != nil {
		return err
	}
	if f := old.Floor; f != nil && f.RenamedTo != "" && f.RenamedTo != to {
		return fmt.Errorf("mesh: subscription %s was renamed to %s before", from, f.RenamedTo)
	}
	switch other, err := reg.Subscription(ctx, to); {
	case errors.Is(err, mesh.ErrNoSubscription):
	case err != nil:
		return err
	case other.Floor == nil || !slices.ContainsFunc(other.Floor.Renames, func(r meshtype.Rename) bool { return r.From == from }):
		return fmt.Errorf("mesh: there is a subscription %s already", to)
	}
	if err := reg.checkIdle(ctx, old, force); err != nil {
		return err
	}
	if err := reg.Checkpoints.Claim(ctx, to, nil); err != nil {
		return err
	}

	// Mark the old checkpoint as renamed, which locks out processes that use the old name.
	oldDurable := reg.bus.Names.OwnerDurable(from)
	var ackWait time.Duration
	if old.Durable != nil {
		info, err := reg.DurableInfo(ctx, oldDurable)
		if err != nil {
			return err
		}
		ackWait = info.Config.AckWait
		if _, err := reg.checkpointNow(ctx, oldDurable); err != nil {
			return err
		}
	}
	checkpoint, err := kv.Change(ctx, reg.Checkpoints.Bucket, oldDurable, func(f *meshtype.Checkpoint, _ bool) bool { f.RenamedTo = to; return true })
	if err != nil {
		return err
	}
	if err := reg.DeleteDurable(ctx, oldDurable); err != nil {
		return err
	}
	copied, err := reg.ledger.MoveRecords(ctx, from, to, nil)
	if err != nil {
		return err
	}
	if err := reg.moveReplays(ctx, checkpoint, from, to); err != nil {
		return err
	}
	if a, err := reg.Assignment(ctx, from); err != nil {
		return err
	} else if a.ID != "" {
		if _, err := reg.assign(ctx, to, func(next *Assignment) { *next = a }); err != nil {
			return err
		}
	}
	if err := binding.Inherit(ctx, reg.Checkpoints.Bucket, from, to, reg.bus.Now()); err != nil {
		return err
	}
	if err := readers.Rename(ctx, reg.Checkpoints.Bucket, from, to); err != nil {
		return err
	}

	checkpoint.Subscription = to
	checkpoint.RenamedTo = ""
	checkpoint.Renames = append(checkpoint.Renames, meshtype.Rename{From: from, At: time.Now()})
	_, err = kv.Change(ctx, reg.Checkpoints.Bucket, reg.bus.Names.OwnerDurable(to), func(f *meshtype.Checkpoint, found bool) bool {
		*f = checkpoint
		return !found
	})
	if err != nil {
		return err
	}
	if err := reg.Checkpoints.transfer(ctx, checkpoint.Consumers, to); err != nil {
		return err
	}
	if ackWait > 0 {
		if err := reg.makeDurable(ctx, checkpoint, ackWait); err != nil {
			return err
		}
	}
	if err := kv.Purge(ctx, reg.bus.JS, reg.ledger.Stream, copied...); err != nil {
		return err
	}
	return reg.Checkpoints.release(ctx, floors.Name.Key(from), from)
}

func (reg *Registry) copyReplays(ctx context.Context, stream jetstream.Stream, next, below uint64, from, to string) error {
	return eachReplay(ctx, stream, reg.bus.Names.ReplayFilter(from), next, below, func(msg *jetstream.RawStreamMsg, e mesh.Event) error {
		id := wire.ReplayID(e.ID, to, e.Generation)
		return reg.bus.JS.PublishWithRetry(ctx, e.Message(reg.bus.Names.ReplaySubject(to, e.Consumer, e.Type), id))
	})
}

// eachReplay calls fn with the matching events in a half-open range of sequences.
func eachReplay(ctx context.Context, stream jetstream.Stream, filter string, next, below uint64, fn func(*jetstream.RawStreamMsg, mesh.Event) error) error {
	for {
		msg, err := streamread.First(ctx, stream, filter, next)
		if msg == nil || msg.Sequence >= below {
			return err
		}
		next = msg.Sequence + 1
		e, err := mesh.ParseMessage(msg.Header, msg.Data)
		if err != nil {
			continue // not a mesh event
		}
		if err := fn(msg, e); err != nil {
			return err
		}
	}
}

// FormerNames are the names that a subscription had before.
func (reg *Registry) FormerNames(ctx context.Context, subscription string) ([]string, error) {
	var f meshtype.Checkpoint
	_, _, err := reg.Checkpoints.Load(ctx, reg.bus.Names.OwnerDurable(subscription), &f)
	var names []string
	for _, r := range f.Renames {
		names = append(names, r.From)
	}
	return names, err
}

// moveReplays republishes the old name's possibly unacked replays to the new name.
func (reg *Registry) moveReplays(ctx context.Context, checkpoint meshtype.Checkpoint, from, to string) error {
	stream, err := reg.bus.Events(ctx)
	if err != nil {
		return err
	}
	next := uint64(1)
	if sameStream(&checkpoint, stream.CachedInfo()) {
		next = checkpoint.Seq + 1
	}
	return reg.copyReplays(ctx, stream, next, math.MaxUint64, from, to)
}

// transfer gives the claims on consumers to an owner, whoever holds them.
func (f Checkpoints) transfer(ctx context.Context, consumers []string, to string) error {
	for _, consumer := range consumers {
		if err := f.Set(ctx, floors.Owner.Key(consumer), claim{Subscription: to, Kind: meshtype.KindOwner, At: time.Now()}); err != nil {
			return err
		}
	}
	return nil
}
