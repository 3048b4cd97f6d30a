package bench

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/mesh"
	"jetmesh/outbox"
)

// relay measures a backlog on its way into the stream.
func (b *bench) relay(ctx context.Context, p *phase) (err error) {
	b.result.Relay, err = b.publishBacklog(ctx, p, b.Events, p.startRelay)
	if err != nil {
		return err
	}
	b.say("relay_per_s %.0f", b.result.Relay)
	return nil
}

// publishBacklog has a relay publish a backlog of n events while nobody handles it. The rate is the stream's.
func (b *bench) publishBacklog(ctx context.Context, p *phase, n int, startRelay func(context.Context) error) (rate float64, err error) {
	if err := p.makeDurable(ctx); err != nil {
		return 0, err
	}
	if err := b.fill(ctx, p.name, n); err != nil {
		return 0, err
	}
	recordCost, err := p.startMetered(ctx, startRelay)
	if err != nil {
		return 0, err
	}
	var state jetstream.StreamState
	err = await(ctx, "events to be published", 20*time.Millisecond, func() (int, error) {
		events, err := b.events(ctx)
		if err != nil {
			return 0, err
		}
		state = events.CachedInfo().State
		return n - int(state.Msgs), nil
	})
	if err != nil {
		return 0, err
	}
	recordCost(n)
	if err := b.awaitRows(ctx, outbox.StatusDispatching); err != nil {
		return 0, err
	}
	// Between the first and the last of N messages lie N-1 of them.
	return perSecond(n-1, state.LastTime.Sub(state.FirstTime)), b.checkHeaders(ctx)
}

// endToEnd measures a backlog on its way through the handlers and back into its rows.
func (b *bench) endToEnd(ctx context.Context, p *phase) error {
	var handled atomic.Int64
	err := p.startHandlers(ctx, func(context.Context, mesh.Delivery[[]byte]) error {
		handled.Add(1)
		return nil
	})
	if err != nil {
		return err
	}
	b.result.EndToEnd, err = b.settleBacklog(ctx, p, &handled, p.startRelay)
	return err
}

// settleBacklog has a relay and the handlers, which stand already, take a backlog from its rows and back.
//
// Rows are not looked at while they are counted: a handler's message is acked when its
// outcome is stored, and the outcome leaves its stream when the row's settlement is
// committed. So it is over when the durable owes nothing and the outcomes stream is empty.
func (b *bench) settleBacklog(ctx context.Context, p *phase, handled *atomic.Int64, startRelay func(context.Context) error) (rate float64, err error) {
	if err := b.fill(ctx, p.name, b.Events); err != nil {
		return 0, err
	}
	events, err := b.events(ctx)
	if err != nil {
		return 0, err
	}
	before := events.CachedInfo().State.LastSeq
	recordCost, err := p.startMetered(ctx, startRelay)
	if err != nil {
		return 0, err
	}
	err = await(ctx, "events to be handled", 5*time.Millisecond, func() (int, error) {
		return max(0, b.Events-int(handled.Load())), nil
	})
	if err != nil {
		return 0, err
	}
	allHandled := time.Now()
	if err := b.awaitAcks(ctx); err != nil {
		return 0, err
	}
	allAcked := time.Now()
	if err := b.awaitOutcomes(ctx); err != nil {
		return 0, err
	}
	allSettled := time.Now()
	recordCost(b.Events)
	if events, err = b.events(ctx); err != nil {
		return 0, err
	}
	first, err := events.GetMsg(ctx, before+1)
	if err != nil {
		return 0, fmt.Errorf("read the backlog's first event: %w", err)
	}
	state := events.CachedInfo().State
	after := func(t time.Time) time.Duration { return t.Sub(first.Time).Round(time.Millisecond) } // the server's clock is this machine's
	rate = perSecond(b.Events, allSettled.Sub(first.Time))
	b.say("%s_per_s %.0f: all published after %s, handled after %s, acked after %s, settled after %s",
		p.name, rate, after(state.LastTime), after(allHandled), after(allAcked), after(allSettled))
	if stored := state.LastSeq - before; stored != uint64(b.Events) {
		return 0, fmt.Errorf("the events stream got %d messages, not %d", stored, b.Events)
	}
	left, err := b.countOthers(ctx, outbox.StatusDispatched)
	if err == nil && left > 0 {
		err = fmt.Errorf("all outcomes are applied, but %d rows are not %s", left, outbox.StatusDispatched)
	}
	return rate, err
}

// awaitAcks waits until the handlers' durable owes nothing: each outcome is stored.
func (b *bench) awaitAcks(ctx context.Context) error {
	return await(ctx, "messages to be acked", 10*time.Millisecond, func() (int, error) {
		info, err := b.ownerInfo(ctx, consumer)
		if err != nil {
			return 0, err
		}
		return info.NumAckPending + int(info.NumPending), nil
	})
}

// awaitOutcomes waits until the outcomes stream is empty: each row is settled.
func (b *bench) awaitOutcomes(ctx context.Context) error {
	return await(ctx, "outcomes to be applied", 10*time.Millisecond, func() (int, error) {
		s, err := b.js.Stream(ctx, b.mesh.Names.OutcomesStream())
		if err != nil {
			return 0, fmt.Errorf("open stream %s: %w", b.mesh.Names.OutcomesStream(), err)
		}
		return int(s.CachedInfo().State.Msgs), nil
	})
}

// countOthers counts the backlog's rows of any other status.
func (b *bench) countOthers(ctx context.Context, status string) (n int, err error) {
	if err := b.pool.QueryRow(ctx, `select count(*) from `+b.table("outbox")+` where status <> $1 and seq >= $2`, status, b.firstRow).Scan(&n); err != nil {
		return 0, fmt.Errorf("count rows: %w", err)
	}
	return n, nil
}

func (b *bench) awaitRows(ctx context.Context, status string) error {
	return await(ctx, "rows to be "+status, 100*time.Millisecond, func() (int, error) { return b.countOthers(ctx, status) })
}

// stallAfter ends a wait in which nothing moves any more.
const stallAfter = time.Minute

// await looks, with pauses, until nothing is left.
func await(ctx context.Context, what string, pause time.Duration, look func() (left int, err error)) error {
	last, moved := -1, time.Now()
	tick := time.NewTicker(pause)
	defer tick.Stop()
	for {
		left, err := look()
		switch {
		case err != nil:
			return err
		case left == 0:
			return nil
		case left != last:
			last, moved = left, time.Now()
		case time.Since(moved) > stallAfter:
			return fmt.Errorf("waited %s in vain for %s: %d left", stallAfter, what, left)
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-tick.C:
		}
	}
}
