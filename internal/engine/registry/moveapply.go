package registry

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/wire"
	"jetmesh/internal/natsx/floors"
	"jetmesh/internal/natsx/kv"
	"jetmesh/mesh"
)

// relayNoticeDelay is how long the durables of a move stay deleted. Relays count the stream's
// consumers each second, and list them when the number differs. A relay that missed the move would publish replays to
// the former owner for up to a minute.
const relayNoticeDelay = 2500 * time.Millisecond

func (reg *Registry) checkPlanSize(p *movePlan, from string) error {
	data, err := json.Marshal(p)
	if err == nil && len(data) > int(reg.bus.Conn.MaxPayload())*3/4 {
		return refuseChange("the list of unsettled events exceeds the server's max_payload: nothing was changed; skip or mend the failing events of %s first", from)
	}
	return err
}

// applyMove replaces the durables by paused ones. Every step may be repeated.
func (reg *Registry) applyMove(ctx context.Context, p *movePlan) error {
	from, to := p.From.Checkpoint.Subscription, p.To.Checkpoint.Subscription
	if err := reg.Checkpoints.Claim(ctx, to, nil); err != nil {
		return err
	}
	// The checkpoint comes before the claims. Without it, a durable of the new name would deliver the whole stream again.
	_, err := kv.Change(ctx, reg.Checkpoints.Bucket, reg.bus.Names.OwnerDurable(to), func(f *meshtype.Checkpoint, found bool) bool { *f = p.To.Checkpoint; return !found })
	if err != nil {
		return err
	}
	// Claims before durables: they keep a starting process from making the former durable again.
	if err := reg.Checkpoints.transfer(ctx, p.Consumers, to); err != nil {
		return err
	}
	for _, name := range []string{from, to} {
		if err := reg.DeleteDurable(ctx, reg.bus.Names.OwnerDurable(name)); err != nil {
			return err
		}
	}
	if err := sleep(ctx, relayNoticeDelay); err != nil {
		return err
	}
	copied, err := reg.ledger.MoveRecords(ctx, from, to, p.From.Checkpoint.Consumers)
	if err != nil {
		return err
	}
	if err := kv.Purge(ctx, reg.bus.JS, reg.ledger.Stream, copied...); err != nil {
		return err
	}
	for _, consumer := range p.Consumers {
		if err := reg.redirectReplays(ctx, from, to, consumer, p.Handled[consumer]); err != nil {
			return err
		}
	}
	if err := reg.placeOwner(ctx, p, p.To, p.Consumers, nil); err != nil {
		return err
	}
	return reg.placeOwner(ctx, p, p.From, nil, p.Consumers)
}

// placeOwner gives a subscription its assignment, checkpoint and durable.
func (reg *Registry) placeOwner(ctx context.Context, p *movePlan, o plannedOwner, gained, lost []string) error {
	name, checkpoint := o.Checkpoint.Subscription, o.Checkpoint
	_, err := reg.assign(ctx, name, func(a *Assignment) {
		a.Gained = union(except(a.Gained, lost), gained)
		a.Lost = union(except(a.Lost, gained), lost)
		a.Handled = map[string]ackedMessages{}
		for _, consumer := range checkpoint.Consumers {
			a.Handled[consumer] = p.Handled[consumer]
		}
	})
	if err != nil {
		return err
	}
	if len(checkpoint.Consumers) == 0 {
		checkpoint.Consumers = lost
		checkpoint.RenamedTo = p.To.Checkpoint.Subscription
		checkpoint.PausedUntil = time.Time{}
	}
	durable := reg.bus.Names.OwnerDurable(name)
	for try := 1; ; try++ { // a starting process may make the durable meanwhile, with the consumers of its code
		if err := reg.DeleteDurable(ctx, durable); err != nil {
			return err
		}
		if err := reg.Checkpoints.Set(ctx, durable, checkpoint); err != nil {
			return err
		}
		if checkpoint.RenamedTo != "" {
			return reg.Checkpoints.release(ctx, floors.Name.Key(name), name)
		}
		if err := reg.makeDurable(ctx, checkpoint, o.AckWait); !errors.Is(err, jetstream.ErrConsumerExists) || try == 10 {
			return err
		}
	}
}

// redirectReplays republishes a consumer's pending replays to its new owner, and deletes all its replays to the former
// owner. Unconsumed messages would keep the stream from being trimmed.
func (reg *Registry) redirectReplays(ctx context.Context, from, to, consumer string, h ackedMessages) error {
	stream, err := reg.bus.Events(ctx)
	if err != nil {
		return err
	}
	filter, next := reg.bus.Names.ReplaySubject(from, consumer, ">"), h.UpTo+1
	if len(h.Except) > 0 {
		next = h.Except[0]
	}
	err = eachReplay(ctx, stream, filter, next, math.MaxUint64, func(msg *jetstream.RawStreamMsg, e mesh.Event) error {
		if h.Has(msg.Sequence, msg.Time) {
			return nil
		}
		id := wire.CopiedReplayID(e.ID, to, e.Generation, msg.Sequence)
		if err := reg.bus.JS.PublishWithRetry(ctx, e.Message(reg.bus.Names.ReplaySubject(to, consumer, e.Type), id)); err != nil {
			return err
		}
		// Delete each message at once: a repeated command could republish it after the dedupe window.
		if err := stream.DeleteMsg(ctx, msg.Sequence); err != nil {
			return fmt.Errorf("mesh: delete replay %d of %s: %w", msg.Sequence, from, err)
		}
		return nil
	})
	if err == nil {
		_, err = reg.bus.JS.PurgeSubject(ctx, reg.bus.Names.EventsStream(), filter)
	}
	return err
}
