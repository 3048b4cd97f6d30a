package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/retry"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

const (
	unordered, ordered = "unordered", "ordered"

	writesPerSecond = 50
	slowHandler     = 6 * time.Second
)

var consumers = []string{unordered, ordered}

// A journal records what happens to each event. An event's payload is its index.
type journal struct {
	mu     sync.Mutex
	events []entry
	err    error // why a writer, the relay or a service has ended
}

type entry struct {
	consumer           string
	committed, started time.Time // started is the start of the first successful attempt
	running, done      bool
	repeated, overlaps int // starts after a success, and starts during a run
}

func (j *journal) fail(err error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.err = errors.Join(j.err, err)
}

// add returns n new events.
func (j *journal) add(n int) (events []mesh.Event) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for range n {
		i, consumer := len(j.events), unordered
		if i%5 == 4 {
			consumer = ordered
		}
		j.events = append(j.events, entry{consumer: consumer, committed: time.Now()})
		events = append(events, mesh.Event{Consumer: consumer, Type: "order.created", AggregateType: "order", AggregateID: strconv.Itoa(i % 1000), Payload: strconv.AppendInt(nil, int64(i), 10)})
	}
	return events
}

// handle fails one event in a hundred once, and is slow for one unordered event in a thousand.
func (j *journal) handle(ctx context.Context, d mesh.Delivery[[]byte]) error {
	i, err := strconv.Atoi(string(d.Payload))
	if err != nil {
		return mesh.Permanent(err)
	}
	if i%100 == 1 && d.Attempt == 1 {
		return mesh.RetryAfter(100*time.Millisecond, errors.New("the first attempt fails"))
	}
	j.mu.Lock()
	switch e := &j.events[i]; {
	case e.running:
		e.overlaps++
	case e.done:
		e.repeated++
	default:
		e.started = time.Now()
		e.running = true
	}
	j.mu.Unlock()
	if i%1000 == 500 {
		retry.Sleep(ctx, slowHandler)
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.events[i].running = false
	j.events[i].done = true
	return nil
}

// awaitHandled waits until the events that were committed before a time are handled.
func (j *journal) awaitHandled(ctx context.Context, before time.Time) error {
	var failed error
	err := await(ctx, func(context.Context) error {
		j.mu.Lock()
		defer j.mu.Unlock()
		i := slices.IndexFunc(j.events, func(e entry) bool { return !e.done && e.committed.Before(before) })
		failed = j.err
		if i >= 0 && failed == nil {
			return fmt.Errorf("event %d of consumer %s is not handled after %s", i, j.events[i].consumer, time.Since(j.events[i].committed).Round(time.Second))
		}
		return nil
	})
	return errors.Join(err, failed)
}

func (s *system) subscriptions() (subs []mesh.Subscription) {
	for _, consumer := range consumers {
		sub := mesh.Handle(mesh.RawRoute(consumer, mesh.AnyType), s.journal.handle)
		sub.AckWait = s.ackWait
		sub.Unordered = consumer != ordered
		subs = append(subs, sub)
	}
	return subs
}

// write commits events at the configured rate until stop is closed.
func (s *system) write(ctx context.Context, stop <-chan struct{}) {
	tick := time.NewTicker(time.Second / writesPerSecond)
	defer tick.Stop()
	for {
		select {
		case <-stop:
			return
		case <-tick.C:
		}
		if err := pgx.BeginFunc(ctx, s.pool, func(tx pgx.Tx) error {
			_, err := outbox.New(nil).Write(ctx, tx, s.journal.add(s.rate/writesPerSecond)...)
			return err
		}); err != nil {
			s.journal.fail(fmt.Errorf("write events: %w", err))
			return
		}
	}
}

// A result describes the events of one consumer during one fault.
type result struct {
	consumer           string
	election           time.Duration   // from the kill to the last election
	waits              []time.Duration // sorted
	repeated, overlaps int
}

func (r result) wait(quantile float64) time.Duration {
	if len(r.waits) == 0 {
		return 0
	}
	return r.waits[int(quantile*float64(len(r.waits)-1))]
}

// measure writes events before, during and after a fault, and waits until they are handled and acked.
func (s *system) measure(ctx context.Context, inject fault) ([]result, error) {
	began, stop := time.Now(), make(chan struct{})
	var writing sync.WaitGroup
	writing.Go(func() { s.write(ctx, stop) })
	retry.Sleep(ctx, time.Second)
	o, err := inject(s, ctx)
	close(stop)
	writing.Wait()
	if err == nil {
		err = s.journal.awaitHandled(ctx, time.Now())
	}
	if err == nil {
		err = await(ctx, s.checkAcked) // an event whose ack was lost would run again
	}
	return s.journal.results(began, o), err
}

func (s *system) checkAcked(ctx context.Context) error {
	for _, g := range s.groups() {
		if g.durable == "" {
			continue
		}
		durable, err := s.operator.JetStream().Consumer(ctx, g.stream, g.durable)
		if err != nil {
			return err
		}
		if n := durable.CachedInfo().NumAckPending; n > 0 {
			return fmt.Errorf("durable %s has %d unacked messages", g.durable, n)
		}
	}
	return nil
}

// results describes the events that were committed since a time.
func (j *journal) results(since time.Time, o outage) (list []result) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, consumer := range consumers {
		elected := o.elected[consumer]
		r := result{consumer: consumer, election: elected.Sub(o.killed)}
		for _, e := range j.events {
			if e.consumer != consumer || e.committed.Before(since) {
				continue
			}
			r.repeated += e.repeated
			r.overlaps += e.overlaps
			if o.killed.IsZero() {
				r.waits = append(r.waits, e.started.Sub(e.committed))
			} else if e.started.After(o.killed) && e.committed.Before(elected) {
				r.waits = append(r.waits, max(e.started.Sub(elected), 0))
			}
		}
		slices.Sort(r.waits)
		list = append(list, r)
	}
	return list
}
