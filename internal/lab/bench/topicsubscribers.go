package bench

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"jetmesh/internal/engine/subscribers"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// deliverBacklog returns the deliveries settled per second when a relay finds a backlog of published events for n
// subscribers. The backlog makes about Events deliveries. The clock starts when the first event is numbered, so it
// includes all copying.
func (p *phase) deliverBacklog(ctx context.Context, n int) (rate float64, err error) {
	names, events := numbered(consumer, n), p.Events/n
	if err := p.storeSubscribers(ctx, names); err != nil {
		return 0, err
	}
	a, err := p.startAudience(ctx, names, events)
	if err != nil {
		return 0, err
	}
	if err := p.fill(ctx, p.name, events); err != nil {
		return 0, err
	}
	recordCost, err := p.startMetered(ctx, p.startRelay)
	if err != nil {
		return 0, err
	}
	if err := a.awaitSettled(ctx); err != nil {
		return 0, err
	}
	var took time.Duration
	const sinceFirst = `select clock_timestamp() - numbered_at from {{schema}}.topic_event
		where event_type = $1 and position is not null order by position limit 1`
	if err := p.pool.QueryRow(ctx, p.schemaSQL(sinceFirst), busyType).Scan(&took); err != nil {
		return 0, fmt.Errorf("read when the first event was numbered: %w", err)
	}
	recordCost(n * events)
	rate = perSecond(n*events, took)
	p.logf("%s_per_s %.0f", p.name, rate)
	return rate, a.checkCopies(ctx)
}

// measureHistory has a new subscriber read Stored old events. The relay's peak size includes numbering them.
func (r *Topics) measureHistory(ctx context.Context, p *phase) error {
	if err := p.fill(ctx, p.name, p.Stored); err != nil {
		return err
	}
	if err := p.startRelay(ctx); err != nil {
		return err
	}
	if err := p.awaitNumbered(ctx); err != nil {
		return err
	}
	a, err := p.startAudience(ctx, []string{consumer}, p.Stored)
	if err != nil {
		return err
	}
	began := time.Now()
	if err := p.subscribe(ctx, a.names, toBusyType, time.Time{}); err != nil {
		return err
	}
	if err := a.awaitSettled(ctx); err != nil {
		return err
	}
	r.HistoryRate = perSecond(p.Stored, time.Since(began))
	r.HistoryEvents = p.Stored
	p.logf("history_per_s %.0f", r.HistoryRate)
	return a.checkCopies(ctx)
}

// An audience is the running handlers of subscribers that each expect the same events.
type audience struct {
	*phase
	names  []string
	events int
	heard  []*stopwatch // one for each subscriber, so that a repeated delivery cannot hide a missing one
}

// startAudience runs a subscription for each consumer until the phase ends.
func (p *phase) startAudience(ctx context.Context, names []string, events int) (*audience, error) {
	a := &audience{phase: p, names: names, events: events}
	stop, err := p.runMesh(ctx, func(m *mesh.Mesh) {
		for _, name := range names {
			w := newStopwatch(events)
			sub := mesh.Handle(mesh.RawRoute(name, mesh.AnyType), w.handle)
			sub.Concurrency = p.Concurrency
			m.Handle(sub)
			a.heard = append(a.heard, w)
		}
	})
	if err != nil {
		return nil, err
	}
	p.stops = append(p.stops, stop)
	for _, name := range names {
		if err := p.awaitPull(ctx, name); err != nil {
			return nil, err
		}
	}
	return a, nil
}

// awaitSettled waits until each subscriber has handled each event, and the relay has applied the outcomes.
func (a *audience) awaitSettled(ctx context.Context) error {
	err := await(ctx, "deliveries", 5*time.Millisecond, func() (left int, _ error) {
		for _, w := range a.heard {
			left += int(w.missing.Load())
		}
		return left, nil
	})
	if err != nil {
		return err
	}
	for _, name := range a.names {
		if err := a.awaitAcks(ctx, name); err != nil {
			return err
		}
	}
	return a.awaitOutcomes(ctx)
}

// checkCopies checks that the outbox holds one settled copy for each delivery, and nothing else.
func (a *audience) checkCopies(ctx context.Context) error {
	var copies, settled int
	const count = `select count(*), count(*) filter (where status = $1) from {{schema}}.outbox`
	if err := a.pool.QueryRow(ctx, a.schemaSQL(count), outbox.StatusDispatched).Scan(&copies, &settled); err != nil {
		return fmt.Errorf("count copies: %w", err)
	}
	if want := len(a.names) * a.events; copies != want || settled != want {
		return fmt.Errorf("the outbox has %d copies, of which %d are settled; want %d of each", copies, settled, want)
	}
	return nil
}

// numbered returns the names prefix-0 to prefix-(n-1).
func numbered(prefix string, n int) []string {
	names := make([]string, n)
	for i := range names {
		names[i] = prefix + "-" + strconv.Itoa(i)
	}
	return names
}

func toBusyType(string) string { return busyType }

// subscribe registers each consumer for one type. A zero start means the oldest event.
func (b *bench) subscribe(ctx context.Context, consumers []string, eventType func(consumer string) string, start time.Time) error {
	_, err := subscribers.Open(b.js, b.mesh.Names).Update(ctx, consumers, func(s *subscribers.Subscriber) bool {
		s.Set(eventType(s.Consumer), subscribers.Topic{Start: start})
		return true
	})
	if err != nil {
		return fmt.Errorf("subscribe: %w", err)
	}
	return nil
}

// storeSubscribers subscribes the consumers to the busy type, and runs a relay until the outbox knows them.
func (p *phase) storeSubscribers(ctx context.Context, consumers []string) error {
	if err := p.subscribe(ctx, consumers, toBusyType, time.Time{}); err != nil {
		return err
	}
	if err := p.startRelay(ctx); err != nil {
		return err
	}
	if err := p.awaitSubscribers(ctx, len(consumers)); err != nil {
		return err
	}
	return p.stopRelay()
}

func (b *bench) awaitSubscribers(ctx context.Context, n int) error {
	return b.awaitZero(ctx, "the relay to store the subscribers", `select $1::int - count(*) from {{schema}}.topic_subscriber`, n)
}

// awaitNumbered reads only the ends of an index. Counting a million rows at each poll would occupy a core.
func (b *bench) awaitNumbered(ctx context.Context) error {
	return b.awaitZero(ctx, "events to be numbered", `select coalesce(max(seq) - min(seq) + 1, 0) from {{schema}}.topic_event where position is null`)
}

// awaitZero waits until a query returns 0.
func (b *bench) awaitZero(ctx context.Context, what, query string, args ...any) error {
	return await(ctx, what, 100*time.Millisecond, func() (left int, err error) {
		if err := b.pool.QueryRow(ctx, b.schemaSQL(query), args...).Scan(&left); err != nil {
			return 0, fmt.Errorf("wait for %s: %w", what, err)
		}
		return left, nil
	})
}

// fillTypes commits one event of each type.
func (b *bench) fillTypes(ctx context.Context, types []string) error {
	return b.fillWith(ctx, len(types), func(i int) mesh.Event {
		e := b.event("types", i)
		e.Type = types[i]
		return e
	})
}
