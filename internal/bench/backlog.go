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

// relay measures how fast the relay publishes a backlog.
func (b *bench) relay(ctx context.Context, p *phase) (err error) {
	b.result.Relay, err = b.publishBacklog(ctx, p, b.Events, p.startRelay)
	if err != nil {
		return err
	}
	b.logf("relay_per_s %.0f", b.result.Relay)
	return nil
}

// publishBacklog has a relay publish a backlog of n events while no handler runs. The rate comes from the stream's
// timestamps.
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
	// The CPU time must cover the marks, which come later.
	if err := b.awaitLastMark(ctx); err != nil {
		return 0, err
	}
	recordCost(n)
	if err := b.awaitRows(ctx, outbox.StatusDispatching); err != nil {
		return 0, err
	}
	// The timestamps of n messages span n-1 intervals.
	return perSecond(n-1, state.LastTime.Sub(state.FirstTime)), b.checkHeaders(ctx)
}

// endToEnd measures how fast a backlog is published, handled and settled.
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

// settleBacklog writes a backlog, starts a relay, and returns the events settled per second. The handlers must already
// be running.
//
// It does not query the rows during the measurement. A message is acked after its outcome is stored, and an outcome
// leaves its stream after its row is settled. So the backlog is settled once the durable has no pending or unacked
// messages and the outcomes stream is empty.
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
	if err := b.awaitAcks(ctx, consumer); err != nil {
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
	after := func(t time.Time) time.Duration { return t.Sub(first.Time).Round(time.Millisecond) } // the server runs on this machine, so the clocks agree
	rate = perSecond(b.Events, allSettled.Sub(first.Time))
	b.logf("%s_per_s %.0f: all published after %s, handled after %s, acked after %s, settled after %s",
		p.name, rate, after(state.LastTime), after(allHandled), after(allAcked), after(allSettled))
	if stored := state.LastSeq - before; stored != uint64(b.Events) {
		return 0, fmt.Errorf("the events stream got %d messages, not %d", stored, b.Events)
	}
	left, err := b.countRowsNotIn(ctx, outbox.StatusDispatched)
	if err == nil && left > 0 {
		err = fmt.Errorf("all outcomes are applied, but %d rows are not %s", left, outbox.StatusDispatched)
	}
	return rate, err
}

// awaitAcks waits until a subscription's durable has no pending or unacked messages, which means all outcomes are stored.
func (b *bench) awaitAcks(ctx context.Context, name string) error {
	return await(ctx, "messages to be acked", 10*time.Millisecond, func() (int, error) {
		info, err := b.ownerInfo(ctx, name)
		if err != nil {
			return 0, err
		}
		return info.NumAckPending + int(info.NumPending), nil
	})
}

// awaitOutcomes waits until the outcomes stream is empty, which means the relay has applied all outcomes.
func (b *bench) awaitOutcomes(ctx context.Context) error {
	return await(ctx, "outcomes to be applied", 10*time.Millisecond, func() (int, error) {
		s, err := b.js.Stream(ctx, b.mesh.Names.OutcomesStream())
		if err != nil {
			return 0, fmt.Errorf("open stream %s: %w", b.mesh.Names.OutcomesStream(), err)
		}
		return int(s.CachedInfo().State.Msgs), nil
	})
}

// countRowsNotIn counts the backlog's rows whose status differs from status.
func (b *bench) countRowsNotIn(ctx context.Context, status string) (n int, err error) {
	if err := b.pool.QueryRow(ctx, `select count(*) from `+b.table("outbox")+` where status <> $1 and seq >= $2`, status, b.firstRow).Scan(&n); err != nil {
		return 0, fmt.Errorf("count rows: %w", err)
	}
	return n, nil
}

// awaitLastMark waits until the last row is dispatching. Relays mark rows in order, and counting all rows would add to
// the CPU time of Postgres.
func (b *bench) awaitLastMark(ctx context.Context) error {
	query := `select (status <> $1)::int from ` + b.table("outbox") + ` order by seq desc limit 1`
	return await(ctx, "the last row to be marked", 20*time.Millisecond, func() (left int, err error) {
		if err := b.pool.QueryRow(ctx, query, outbox.StatusDispatching).Scan(&left); err != nil {
			return 0, fmt.Errorf("read the last row: %w", err)
		}
		return left, nil
	})
}

func (b *bench) awaitRows(ctx context.Context, status string) error {
	return await(ctx, "rows to be "+status, 100*time.Millisecond, func() (int, error) { return b.countRowsNotIn(ctx, status) })
}

// stallTimeout is how long a wait may go without progress before it fails.
const stallTimeout = time.Minute

// await calls remaining at each interval until it returns 0. It fails if the count stays the same for stallTimeout.
func await(ctx context.Context, what string, interval time.Duration, remaining func() (left int, err error)) error {
	last, moved := -1, time.Now()
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for {
		left, err := remaining()
		switch {
		case err != nil:
			return err
		case left == 0:
			return nil
		case left != last:
			last = left
			moved = time.Now()
		case time.Since(moved) > stallTimeout:
			return fmt.Errorf("waited %s in vain for %s: %d left", stallTimeout, what, left)
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-tick.C:
		}
	}
}
