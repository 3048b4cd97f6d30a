package consume

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine/bus"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/registry"
	"jetmesh/internal/natsx/natsconn"
	"jetmesh/internal/retry"
	"jetmesh/mesh"
)

// idleChecksSkipped is how many checks of an idle durable are skipped in a row.
const idleChecksSkipped = 5

// supervise checks the durable every CheckpointInterval until ctx ends. It updates the checkpoint, and rebinds the
// durable after faults that the client does not notice. It checks less often while the durable is empty, has delivered
// nothing since the last check, and the connection has stayed up.
func (r *runner) supervise(ctx context.Context) {
	type moved struct{ taken, round, interruptions uint64 }
	var last moved
	left := 0 // checks that may still be skipped
	defer r.pool.inspections.Note(r.sub.Name, nil)
	for range retry.Every(ctx, r.pool.cfg.CheckpointInterval) {
		now := moved{r.taken.Load(), r.round.Load(), r.interruptions()}
		left--
		if left >= 0 && now == last {
			continue
		}
		last = now
		left = 0
		r.delayed.forgetDue()
		info, err := r.inspect(ctx)
		if err == nil && info != nil && info.NumPending == 0 && info.NumAckPending == 0 {
			left = idleChecksSkipped
		}
		if err != nil && ctx.Err() == nil {
			bus.LogTransient(r.log, err).Msg("cannot inspect and checkpoint the durable")
			err = fmt.Errorf("inspect and checkpoint the durable of %s: %w", r.sub.Name, err)
		}
		r.pool.inspections.Note(r.sub.Name, err)
		if info != nil {
			r.recall.CheckLeader(info)
		}
		if info != nil && r.stall.stalled(info, r.round.Load(), r.slots.hasRoom(), time.Now()) {
			r.bindAgain(fmt.Errorf("mesh: durable %s has %d messages and delivers none", r.durableName(), info.NumPending))
		}
	}
}

// inspect returns the durable's state and stores a new checkpoint. It reads the checkpoint, the durable and the stream
// in that order, so a healthy durable never appears behind its checkpoint or ahead of its stream.
func (r *runner) inspect(ctx context.Context) (*jetstream.ConsumerInfo, error) {
	name := r.durableName()
	var checkpoint meshtype.Checkpoint
	revision, _, err := r.registry.Checkpoints.Load(ctx, name, &checkpoint)
	if err != nil {
		return nil, err
	}
	stream, err := r.bus.Events(ctx)
	if err != nil {
		return nil, err
	}
	c, err := stream.Consumer(ctx, name)
	if errors.Is(err, jetstream.ErrConsumerNotFound) {
		r.bindAgain(fmt.Errorf("mesh: durable %s is gone: %w", name, err))
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("mesh: look up durable %s: %w", name, err)
	}
	if _, err := stream.Info(ctx); err != nil {
		return nil, fmt.Errorf("mesh: look up stream %s: %w", r.bus.Names.EventsStream(), err)
	}
	info := c.CachedInfo()
	d, ok := registry.DurableOf(info)
	if !ok || checkpoint.RenamedTo != "" {
		return info, nil // another client changed the durable; bind reports that
	}
	if !r.matchesDurable(info.Config) {
		_ = r.outdate()
	}
	why, holds, err := registry.Misplaced(ctx, stream, d, &checkpoint)
	if err != nil {
		return info, err
	}
	if why != "" {
		r.bindAgain(fmt.Errorf("mesh: durable %s is at a wrong position: %s", name, why))
		return info, nil
	}
	next := checkpoint
	next.Service = cmp.Or(next.Service, r.bus.Service)
	moved := !holds || d.AckFloor > checkpoint.Seq || len(checkpoint.Consumers) != len(d.Consumers)
	if moved {
		registry.SetPosition(&next, d, stream.CachedInfo())
	}
	if !moved && next.Service == checkpoint.Service {
		return info, nil
	}
	err = r.registry.Checkpoints.Save(ctx, name, next, revision)
	if errors.Is(err, mesh.ErrConflict) { // another process has just stored the checkpoint
		return info, nil
	}
	return info, err
}

// bindAgain makes the runner stop pulling and bind its durable again.
func (r *runner) bindAgain(why error) {
	trySend(r.rebind, why)
}

// startRound counts a new bind, and drops any rebind request left from the previous one.
func (r *runner) startRound() {
	select {
	case <-r.rebind:
	default:
	}
	r.round.Add(1)
}

// stallDetector detects a durable that has pending messages but delivers none to a runner with room. Pull consumers are
// known to stall like this after cluster faults.
type stallDetector struct {
	delivered uint64    // the durable's delivery count when it last made progress
	round     uint64    // the runner's bind count at the last progress
	since     time.Time // when the durable last made progress; zero if it had nothing to deliver
}

// stallAfter is how long a durable with pending messages may deliver nothing before the runner binds it again. It is
// three times the expiry of a short pull request.
const stallAfter = 3 * pullExpiry

func (i *stallDetector) stalled(info *jetstream.ConsumerInfo, round uint64, room bool, now time.Time) bool {
	if !room || info.NumPending == 0 || info.Paused || info.NumAckPending >= cmp.Or(info.Config.MaxAckPending, natsconn.MaxAckPending) {
		*i = stallDetector{}
		return false
	}
	if info.Delivered.Consumer != i.delivered || round != i.round || i.since.IsZero() {
		*i = stallDetector{info.Delivered.Consumer, round, now}
	}
	return now.Sub(i.since) > stallAfter
}

// checkpointTimeout limits the time that a stopping process spends on its final checkpoint.
const checkpointTimeout = 2 * time.Second

// checkpoint stores the durables' positions at the end of Run.
func (pool *Pool) checkpoint(runners []*runner) {
	if !pool.bus.Conn.IsConnected() {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), checkpointTimeout)
	defer cancel()
	_ = bus.EachTogether(len(runners), func(i int) error {
		r := runners[i]
		if r.streamCreatedAt().IsZero() {
			return nil // the runner never bound its durable
		}
		if _, err := r.inspect(ctx); err != nil {
			r.log.Debug().Err(err).Msg("cannot store the final checkpoint")
		}
		return nil
	})
}
