package bench

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"jetmesh/mesh"
)

func (b *bench) takeoverAfterStop(ctx context.Context, p *phase) (err error) {
	b.result.Takeover, err = p.takeover(ctx, func(*process) {})
	return err
}

func (b *bench) takeoverAfterKill(ctx context.Context, p *phase) (err error) {
	b.result.TakeoverKill, err = p.takeover(ctx, (*process).kill)
	return err
}

// takeover stops the active relay, and returns the seconds until a standby has delivered a new event. To give the
// standby realistic work, the active relay has just drained a backlog, and some consumers have no subscription.
func (p *phase) takeover(ctx context.Context, beforeStop func(active *process)) (float64, error) {
	next := p.event("next", 0)
	var handled, nextHandled atomic.Int64
	err := p.startHandlers(ctx, func(_ context.Context, d mesh.Delivery[[]byte]) error {
		handled.Add(1)
		if d.IdempotencyKey == next.IdempotencyKey {
			nextHandled.Store(1)
		}
		return nil
	})
	if err != nil {
		return 0, err
	}
	if _, err := p.pool.Exec(ctx, p.schemaSQL(waitingRows), consumer, absentConsumers); err != nil {
		return 0, fmt.Errorf("write events that wait: %w", err)
	}
	if err := p.fill(ctx, p.name, p.Events); err != nil {
		return 0, err
	}
	if err := p.startRelay(ctx); err != nil {
		return 0, err
	}
	if err := p.awaitSettled(ctx, func() (int, error) { return max(0, p.Events-int(handled.Load())), nil }); err != nil {
		return 0, err
	}
	active, stopActive := p.relayProcess, p.stopRelay
	if err := p.startRelay(ctx); err != nil {
		return 0, err
	}
	// A relay prints its ready line before it tries to take the lease.
	err = await(ctx, "the second relay to stand by", 5*time.Millisecond, func() (int, error) {
		if strings.Contains(p.relayProcess.output.tail(), "waiting to take over") {
			return 0, nil
		}
		return 1, nil
	})
	if err != nil {
		return 0, err
	}

	began := time.Now()
	beforeStop(active)
	if err := stopActive(); err != nil {
		return 0, err
	}
	if err := p.write(ctx, p.pool, next); err != nil {
		return 0, err
	}
	if err := await(ctx, "the standby to take over", 5*time.Millisecond, func() (int, error) { return 1 - int(nextHandled.Load()), nil }); err != nil {
		return 0, err
	}
	took := round(time.Since(began).Seconds(), 3)
	p.logf("%s_s %.3f", p.name, took)
	return took, nil
}

// absentConsumers is how many consumers without a subscription have a waiting row.
const absentConsumers = 20

// waitingRows inserts a pending row for each of $2 absent consumers.
const waitingRows = `
insert into {{schema}}.outbox (id, consumer, event_type, aggregate_type, aggregate_id, idempotency_key, payload, content_type, trace_id, tracked_status)
select lpad(to_hex(n), 32, '0')::uuid, 'absent-' || n, 'order.created', 'order', 'ORDER-' || n,
	$1 || ':order:create:old-' || n, '{}', 'application/json', md5(n::text), 'pending'
from generate_series(1, $2::int) n`

// awaitSettled waits until every event is handled, and its row settled.
func (b *bench) awaitSettled(ctx context.Context, unhandled func() (int, error)) error {
	if err := await(ctx, "events to be handled", 10*time.Millisecond, unhandled); err != nil {
		return err
	}
	if err := b.awaitAcks(ctx, consumer); err != nil {
		return err
	}
	return b.awaitOutcomes(ctx)
}
