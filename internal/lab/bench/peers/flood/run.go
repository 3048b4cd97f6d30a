package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/engine"
	"jetmesh/internal/lab/bench/peers/rig"
	"jetmesh/internal/retry"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// A run measures one scenario in one order of delivery.
type run struct {
	scenario
	*rig.Run
	fair bool

	hangsSince atomic.Pointer[time.Time] // the start of the first hanging call

	handled atomic.Int64 // events of all tenants
	mu      sync.Mutex
	written []time.Time     // of each quiet event
	waited  []time.Duration // likewise; 0 until it arrives
}

type result struct {
	P50      float64 `json:"p50_s"`
	P99      float64 `json:"p99_s"`
	Overtime bool    `json:"overtime"`    // some quiet events had not arrived when the run ended
	Rate     float64 `json:"flood_per_s"` // with the quiet events that took its place
}

func (r result) String() string {
	if r.Overtime {
		return fmt.Sprintf("over %.2f / %.2f", r.P50, r.P99)
	}
	return fmt.Sprintf("%.2f / %.2f", r.P50, r.P99)
}

type payload struct {
	Quiet   int    `json:"quiet"` // numbers the quiet events from 1; 0 in the flood
	Padding string `json:"padding"`
}

var topic = mesh.Topic[payload]{Type: "order.placed", AggregateType: "order"}

const (
	consumer      = "billing"
	hangingTenant = "hanging-" // and a number
	quietTenants  = 20
	quietPause    = 50 * time.Millisecond
	overtime      = 3 * time.Second
)

func busyTenant(n int) string  { return fmt.Sprint("busy-", n) }
func quietTenant(n int) string { return fmt.Sprint("quiet-", n%quietTenants) }

func (r *run) header() string {
	if r.fair {
		return "tenant"
	}
	return "customer"
}

func (r *run) measure(ctx context.Context) (result, error) {
	m, err := r.Connect()
	if err != nil {
		return result{}, err
	}
	start := r.startHandlers
	if r.webhooks {
		start = r.startWebhooks
	}
	for _, step := range []func(context.Context) error{
		func(ctx context.Context) error { return engine.Of(m).Topology.ApplyTopology(ctx, mesh.Topology{}) },
		func(ctx context.Context) error { return start(ctx, m) },
		r.writeFlood,
		r.StartRelays,
		func(ctx context.Context) error { return r.awaitFlood(ctx, m) },
		r.awaitTwoTimeouts,
	} {
		if err := step(ctx); err != nil {
			return result{}, err
		}
	}
	return r.measureQuiet(ctx, func(n int) mesh.Event { return r.event(quietTenant(n), fmt.Sprint("quiet-", n), n) })
}

// measureQuiet writes the quiet events, which are numbered from 1.
func (r *run) measureQuiet(ctx context.Context, quiet func(n int) mesh.Event) (result, error) {
	began, before := time.Now(), r.handled.Load()
	for n := 1; time.Since(began) < r.length; n++ {
		r.noteWritten()
		if err := r.commit(ctx, n, quiet(n)); err != nil {
			return result{}, err
		}
		retry.Sleep(ctx, time.Until(began.Add(time.Duration(n)*quietPause)))
	}
	rate := float64(r.handled.Load()-before) / time.Since(began).Seconds()
	measured := r.awaitResult(overtime)
	measured.Rate = rate
	return measured, ctx.Err()
}

func (r *run) noteWritten() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.written = append(r.written, time.Now())
	r.waited = append(r.waited, 0)
}

func (r *run) awaitResult(patience time.Duration) result {
	for end := time.Now().Add(patience); r.result().Overtime && time.Now().Before(end); {
		time.Sleep(quietPause)
	}
	return r.result()
}

func (r *run) event(tenant, aggregate string, quiet int) mesh.Event {
	e := mesh.Event{
		Type: topic.Type, AggregateType: topic.AggregateType, AggregateID: aggregate, Headers: map[string]string{r.header(): tenant},
		Payload: fmt.Appendf(nil, `{"quiet":%d,"padding":%q}`, quiet, strings.Repeat("x", 275)),
	}
	if !r.published {
		e.Consumer = consumer
	}
	return e
}

// commit takes the outboxes in turn.
func (r *run) commit(ctx context.Context, n int, events ...mesh.Event) error {
	box := outbox.New(r.Pool).WithSchema(r.Schemas[n%len(r.Schemas)])
	write := box.Write
	if r.published {
		write = box.Publish
	}
	return pgx.BeginFunc(ctx, r.Pool, func(tx pgx.Tx) error {
		_, err := write(ctx, tx, events...)
		return err
	})
}

func (r *run) writeFlood(ctx context.Context) error {
	const chunk, aggregates = 1000, 1000
	var hanging []mesh.Event
	for n := range r.hangingEvents {
		hanging = append(hanging, r.event(fmt.Sprint(hangingTenant, n%r.hanging), fmt.Sprint(hangingTenant, n), 0))
	}
	for events := range slices.Chunk(hanging, chunk) {
		if err := r.commit(ctx, 0, events...); err != nil {
			return err
		}
	}
	for from := 0; from < r.Events; from += chunk {
		var events []mesh.Event
		for n := from; n < min(from+chunk, r.Events); n++ {
			events = append(events, r.event(busyTenant(n%max(r.tenants, 1)), strconv.Itoa(n%aggregates), 0))
		}
		if err := r.commit(ctx, from/chunk, events...); err != nil {
			return err
		}
	}
	return nil
}

// awaitFlood waits until the relays have taken as much of the flood as they will: the longest backlog has stopped
// growing. A fair relay reports it every two seconds.
func (r *run) awaitFlood(ctx context.Context, m *mesh.Mesh) error {
	var longest uint64
	for grewAt := time.Now(); time.Since(grewAt) < 2500*time.Millisecond; {
		if err := retry.Sleep(ctx, 250*time.Millisecond); err != nil {
			return err
		}
		durables, err := engine.Of(m).Registry.Durables(ctx)
		if err != nil {
			return err
		}
		for _, d := range durables {
			if d.Backlog() > longest+uint64(r.Events/50) {
				longest = d.Backlog()
				grewAt = time.Now()
			}
		}
	}
	return nil
}

func (r *run) awaitTwoTimeouts(ctx context.Context) error {
	if r.hangingEvents == 0 {
		return nil
	}
	since := r.hangsSince.Load()
	if since == nil {
		return errors.New("no call hangs")
	}
	return retry.Sleep(ctx, time.Until(since.Add(2*r.timeout)))
}

func (r *run) arrived(p payload) {
	if p.Quiet == 0 || !r.webhooks { // a quiet tenant's webhook takes nothing from the flooded endpoint
		r.handled.Add(1)
	}
	if p.Quiet == 0 {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if i := p.Quiet - 1; r.waited[i] == 0 {
		r.waited[i] = time.Since(r.written[i])
	}
}

func (r *run) result() (measured result) {
	r.mu.Lock()
	defer r.mu.Unlock()
	waited := slices.Clone(r.waited)
	for i := range waited {
		if waited[i] == 0 {
			waited[i] = time.Since(r.written[i])
			measured.Overtime = true
		}
	}
	slices.Sort(waited)
	measured.P50 = waited[len(waited)/2].Seconds()
	measured.P99 = waited[(len(waited)*99+99)/100-1].Seconds()
	return measured
}
