package bench

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/jackc/pgx/v5"
	"golang.org/x/sync/errgroup"

	"jetmesh/internal/lab/bench/cputime"
	"jetmesh/internal/retry"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga/flow"
)

// Flows holds the results and conditions of RunFlows. Scripts read the JSON keys.
type Flows struct {
	Rate    float64 `json:"flows_per_s" about:"flows of three steps, from the backlog to done"`
	Once    float64 `json:"once_per_s" about:"events handled by empty transactional handlers"`
	Ratio   float64 `json:"flows_ratio" about:"a flow's six handlers a second, over once_per_s"`
	Beside  float64 `json:"beside_waiting_per_s,omitempty" about:"flows_per_s beside the waiting flows"`
	Flows   int     `json:"flows" about:"in each backlog"`
	Seconds float64 `json:"seconds" about:"of each idle measurement; the limit for once_per_s"`
	Conditions
	Idle  []IdleCost `json:"idle,omitempty"`
	Costs []Cost     `json:"cpu,omitempty"` // of one flow
}

// An IdleCost is the CPU time that each process uses while flows wait, in percent of one core. Only Linux reports it.
type IdleCost struct {
	Waiting  int     `json:"waiting_flows"`
	Postgres float64 `json:"postgres_cpu_percent"`
	NATS     float64 `json:"nats_cpu_percent"`
	Relay    float64 `json:"relay_cpu_percent"`
	Admin    float64 `json:"admin_cpu_percent"`
	Handlers float64 `json:"handlers_cpu_percent"`
}

const flowSteps = 3

// RunFlows compares flows with transactional handlers, and measures what waiting flows cost. It needs Events (the flows of a
// backlog), Waiting and Duration.
func RunFlows(ctx context.Context, cfg Config) (Flows, error) {
	r := Flows{Flows: cfg.Events, Seconds: cfg.Duration.Seconds()}
	cfg.Events *= 2 * flowSteps // as many handlers of Once as the flows need
	b := newBench(cfg)
	steps := []step{{"once", b.emptyOnce}, {"flows", func(ctx context.Context, p *phase) (err error) {
		r.Rate, err = p.runFlows(ctx, r.Flows)
		return err
	}}}
	if b.Waiting > 0 {
		steps = append(steps, step{"waiting", r.measureWaiting})
	}
	if err := b.measure(ctx, steps...); err != nil {
		return Flows{}, err
	}
	r.Once = b.result.Once
	r.Conditions = b.result.Conditions
	r.Costs = b.result.Costs
	r.Ratio = round(2*flowSteps*r.Rate/r.Once, 3)
	return r, nil
}

// runFlows returns the flows a second for a backlog of n started flows, from the first request's handler to the last
// Done. The participants do nothing, and share the flows' database.
func (p *phase) runFlows(ctx context.Context, n int) (rate float64, err error) {
	var asked, done tally
	def := flow.Definition[string]{Name: "bench"}
	finish := func(ctx context.Context, _ pgx.Tx, _ flow.Flow[string]) error {
		return done.handle(ctx, mesh.Delivery[[]byte]{})
	}
	var subs []mesh.Subscription
	for i := range flowSteps {
		request := flow.Request[string, flow.None]{Consumer: consumer, Type: "step.do-" + strconv.Itoa(i)}
		undo := flow.Undo[string]{Consumer: consumer, Type: "step.undo-" + strconv.Itoa(i)}
		def.Steps = append(def.Steps, flow.Ask(request, func(data string) string { return data }).Undo(undo))
		subs = append(subs, flow.Handle(outbox.New(p.service.pool).WithSchema(p.Schema), request, func(ctx context.Context, _ pgx.Tx, _ mesh.Delivery[string]) (flow.None, error) {
			return flow.None{}, asked.handle(ctx, mesh.Delivery[[]byte]{})
		}))
	}
	if err := p.startFlowHandlers(ctx, def, finish, subs...); err != nil {
		return 0, err
	}
	if err := p.startFlows(ctx, def, n); err != nil {
		return 0, err
	}
	recordCost, err := p.startMetered(ctx, p.startRelay)
	if err != nil {
		return 0, err
	}
	err = await(ctx, "flows to finish", 10*time.Millisecond, func() (int, error) {
		requests, _ := asked.read()
		finished, _ := done.read()
		return max(0, flowSteps*n-requests) + max(0, n-finished), nil
	})
	if err != nil {
		return 0, err
	}
	recordCost(n)
	if err := p.awaitZero(ctx, "flows to be done", `select $1::int - count(*) from {{schema}}.flow where definition = 'bench' and state = 'done'`, n); err != nil {
		return 0, err
	}
	rate = round(perSecond(n, done.since(&asked)), 0)
	p.logf("%s: %.0f flows a second", p.name, rate)
	return rate, nil
}

// startFlowHandlers runs a definition's subscription and its participants until the phase ends.
func (p *phase) startFlowHandlers(ctx context.Context, def flow.Definition[string], done func(context.Context, pgx.Tx, flow.Flow[string]) error, participants ...mesh.Subscription) error {
	flows := flow.New(outbox.New(p.service.pool).WithSchema(p.Schema), def)
	flows.Done = done
	sub := flows.Subscription()
	stop, err := p.runMesh(ctx, func(m *mesh.Mesh) { m.Handle(append(participants, sub)...) })
	if err != nil {
		return err
	}
	p.stops = append(p.stops, stop)
	if len(participants) > 0 {
		err = p.awaitPull(ctx, consumer)
	}
	if err == nil {
		err = p.awaitPull(ctx, sub.Name)
	}
	return err
}

// startFlows commits n flows, whose data has the payload's size.
func (p *phase) startFlows(ctx context.Context, def flow.Definition[string], n int) error {
	const batch = 200
	data := string(p.payload[1 : len(p.payload)-1])
	group, starting := errgroup.WithContext(ctx)
	group.SetLimit(2 * fillConnections)
	for from := 0; from < n && starting.Err() == nil; from += batch {
		if from > 0 && from%100_000 == 0 {
			p.logf("%d of %d flows have started", from, n)
		}
		group.Go(func() error {
			return pgx.BeginFunc(starting, p.pool, func(tx pgx.Tx) (err error) {
				for i := from; i < min(from+batch, n) && err == nil; i++ {
					err = flow.New(p.writer(), def).Start(starting, tx, "ORDER-"+strconv.Itoa(i), data)
				}
				return err
			})
		})
	}
	if err := group.Wait(); err != nil {
		return err
	}
	p.logf("%d flows are committed", n)
	if _, err := p.pool.Exec(ctx, p.schemaSQL(`vacuum (analyze) {{schema}}.flow, {{schema}}.scheduled`)); err != nil {
		return fmt.Errorf("vacuum: %w", err)
	}
	return p.vacuumAndCheckpoint(ctx)
}

// waitingFlow awaits an event that never comes.
var waitingFlow = flow.Definition[string]{Name: "waiting", Steps: []flow.Step[string]{
	flow.Await[string](mesh.Topic[string]{Type: "parcel.shipped", AggregateType: "order"}).Within(72 * time.Hour),
}}

// measureWaiting measures an idle mesh without flows and with Waiting flows, and then the rate of other flows.
func (r *Flows) measureWaiting(ctx context.Context, p *phase) (err error) {
	if err := p.startFlowHandlers(ctx, waitingFlow, nil); err != nil {
		return err
	}
	for _, waiting := range []int{0, p.Waiting} {
		if err := p.startFlows(ctx, waitingFlow, waiting); err != nil {
			return err
		}
		cost, err := p.measureIdle(ctx)
		if err != nil {
			return err
		}
		cost.Waiting = waiting
		r.Idle = append(r.Idle, cost)
	}
	r.Beside, err = p.runFlows(ctx, r.Flows)
	return err
}

// measureIdle runs a relay and an admin server without events for Duration.
func (p *phase) measureIdle(ctx context.Context) (c IdleCost, err error) {
	if err := p.startRelay(ctx); err != nil {
		return c, err
	}
	admin, stopAdmin, err := p.startServing(ctx, "admin", "jetmesh serve: ready", "serve", "--roles", "admin", "--admin-listen", "127.0.0.1:0")
	if err != nil {
		return c, err
	}
	if err := retry.Sleep(ctx, p.Duration/10); err != nil { // leaves out the work of starting
		return c, err
	}
	pids := map[*float64]int{&c.Postgres: p.postgresPid, &c.NATS: p.nats.Pid(), &c.Relay: p.relayProcess.cmd.Process.Pid, &c.Admin: admin.cmd.Process.Pid}
	add := func(sign float64) {
		for percent, pid := range pids {
			if used, err := cputime.Of(pid); err == nil { // fails for an external Postgres
				*percent = round(*percent+sign*100*used.Seconds()/p.Duration.Seconds(), 2)
			}
		}
	}
	add(-1)
	own := cputime.Own()
	if err := retry.Sleep(ctx, p.Duration); err != nil {
		return c, err
	}
	c.Handlers = round(100*(cputime.Own()-own).Seconds()/p.Duration.Seconds(), 2)
	add(1)
	return c, errors.Join(stopAdmin(), p.stopRelay())
}
