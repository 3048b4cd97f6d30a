package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/testkit/meshtest"
	"jetmesh/internal/testkit/pgtest"
	"jetmesh/internal/upkeep"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// A changingMesh has light traffic, and counts the effects of its events. Its NATS users have the rights of release 0.1.
type changingMesh struct {
	*meshtest.Env // as a handler
	t             *testing.T
	roles         *meshtest.Roles
	admin         *mesh.Mesh
	stopRelay     func()
	stopTraffic   func()
	unsure        []string    // events that a recovery may deliver once more
	broken        atomic.Bool // while set, events of the aggregate "bad" fail

	mu      sync.Mutex
	written []string
	effects map[string]int   // by event
	by      map[string]int   // by process
	order   map[string][]int // numbers of the events, by consumer and aggregate
}

type numbered struct {
	N int `json:"n"`
}

func newChangingMesh(t *testing.T) *changingMesh {
	t.Helper()
	t.Parallel()
	return changingMeshOn(t, meshtest.StartFirstReleaseRoles(t))
}

func changingMeshOn(t *testing.T, roles *meshtest.Roles) *changingMesh {
	t.Helper()
	c := &changingMesh{t: t, stopTraffic: func() {}, effects: map[string]int{}, by: map[string]int{}, order: map[string][]int{}}
	c.Env = meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), roles.Connect(mesh.RoleAdmin))
	c.connect(roles)
	c.stopRelay = c.relay(c.Env, "")
	return c
}

func (c *changingMesh) check(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *changingMesh) connect(roles *meshtest.Roles) {
	admin, err := mesh.New(roles.Connect(mesh.RoleAdmin), mesh.Config{Logger: c.Log})
	c.check(err)
	c.roles = roles
	c.admin = admin
	c.Env = roles.As(c.Env, mesh.RoleHandler)
}

func (c *changingMesh) relay(env *meshtest.Env, schema outbox.Schema) (stop func()) {
	r, stop := c.roles.As(env, mesh.RoleRelay).Relay(outbox.RelayConfig{Schema: schema})
	meshtest.Await(c.t, "the relay to work", func() bool { return r.Stats().Active })
	return stop
}

// jetmesh runs a command as the operator, and expects an exit code and words in its output.
func (c *changingMesh) jetmesh(code int, want string, args ...string) string {
	c.t.Helper()
	got, out, errs := runCommand(c.t, c.asOperator(args)...)
	c.t.Logf("jetmesh %s %s\n%s%s", args[0], args[1], out, errs)
	if got != code || !strings.Contains(strings.Join(strings.Fields(out+errs), " "), want) {
		c.t.Fatalf("exit code %d, want %d and %q", got, code, want)
	}
	return out
}

func (c *changingMesh) asOperator(args []string) []string {
	return append([]string{"--nats-url", c.roles.URL(mesh.RoleAdmin), "--database-url", c.Pool.Config().ConnString(), "--log-level", "error"}, args...)
}

// writeTo commits the next event. Without an aggregate it takes one of three.
func (c *changingMesh) writeTo(d outbox.Database, consumer, eventType, aggregate string) (id string, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	n, ctx := len(c.written), context.Background()
	if aggregate == "" {
		aggregate = fmt.Sprint(n % 3)
	}
	err = pgx.BeginFunc(ctx, d.DB, func(tx pgx.Tx) error {
		w, err := outbox.New(nil).WithSchema(d.Schema).Write(ctx, tx, mesh.Event{Consumer: consumer, Type: eventType, AggregateType: "order", AggregateID: aggregate, Payload: fmt.Appendf(nil, `{"n":%d}`, n)})
		if err == nil {
			id = w[0].Row.ID
		}
		return err
	})
	c.written = append(c.written, id)
	return id, err
}

// own is a pool of the writers, who must not wait for the connections of handlers.
func (c *changingMesh) own(schema outbox.Schema) outbox.Database {
	s := settings.Settings{DatabaseURL: c.Pool.Config().ConnString()}
	pool, err := s.Pool(c.t.Context(), 1)
	c.check(err)
	return outbox.Database{DB: pool, Schema: schema}
}

func (c *changingMesh) write(consumer, eventType, aggregate string) string {
	c.t.Helper()
	d := c.own("mesh")
	defer d.DB.Close()
	id, err := c.writeTo(d, consumer, eventType, aggregate)
	c.check(err)
	return id
}

func (c *changingMesh) schedule(consumer string) {
	e := meshtest.Event(consumer)
	e.NotBefore = time.Now().Add(time.Hour)
	c.Write(e)
}

func (c *changingMesh) traffic(consumers ...string) { c.trafficIn("mesh", consumers...) }

func (c *changingMesh) trafficIn(schema outbox.Schema, consumers ...string) {
	d := c.own(schema)
	c.stopTraffic = c.Run("traffic", func(ctx context.Context) error {
		defer d.DB.Close()
		for i := 0; ; i++ {
			if _, err := c.writeTo(d, consumers[i%len(consumers)], "order.created", ""); err != nil {
				return err
			}
			select {
			case <-ctx.Done():
				return nil
			case <-time.After(100 * time.Millisecond):
			}
		}
	})
}

func (c *changingMesh) effect(process string, d mesh.Delivery[numbered]) error {
	if d.AggregateID == "bad" && c.broken.Load() {
		return mesh.RetryAfter(time.Second, errors.New("broken"))
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.effects[d.ID]++
	c.by[process]++
	c.order[d.Consumer+d.AggregateID] = append(c.order[d.Consumer+d.AggregateID], d.Data.N)
	return nil
}

// A serviceCode is one version of a service.
type serviceCode struct {
	name      string
	consumers string          // joined by commas
	types     []string        // beside order.created
	inbox     outbox.Database // without one no Once hides a second delivery
	ordered   bool
	ackWait   time.Duration
	payloads  mesh.Payloads
	before    func(mesh.Delivery[numbered]) error
}

func (c *changingMesh) inbox() outbox.Database { return outbox.Database{DB: c.Pool, Schema: "mesh"} }

func (c *changingMesh) subscriptions(process string, code serviceCode) (subs []mesh.Subscription) {
	handle := func(_ context.Context, d mesh.Delivery[numbered]) error {
		if code.before != nil {
			if err := code.before(d); err != nil {
				return err
			}
		}
		return c.effect(process, d)
	}
	for consumer := range strings.SplitSeq(code.consumers, ",") {
		for _, eventType := range append([]string{"order.created"}, code.types...) {
			s := mesh.On(consumer, eventType, handle)
			if code.inbox.DB != nil {
				s = outbox.Handle(outbox.New(code.inbox.DB).WithSchema(code.inbox.Schema), mesh.Route[numbered]{Consumer: consumer, Type: eventType}, func(ctx context.Context, _ pgx.Tx, d mesh.Delivery[numbered]) error { return handle(ctx, d) })
			}
			s.Name = code.name
			s.Ordered = code.ordered
			s.AckWait = code.ackWait
			s.Payloads = code.payloads
			s.MaxRetries = 1000
			s.Concurrency = 3
			subs = append(subs, s)
		}
	}
	return subs
}

// deploy starts a process, and waits until it has announced itself.
func (c *changingMesh) deploy(process string, code serviceCode) (stop func()) {
	c.t.Helper()
	env := *c.Env
	env.Mesh.Instance = process
	_, stop = env.Handle(c.subscriptions(process, code)...)
	meshtest.Await(c.t, "process "+process, func() bool {
		list, _ := upkeep.Processes(c.t.Context(), c.admin)
		for _, p := range list {
			if p.Instance == process {
				return true
			}
		}
		return false
	})
	return stop
}

// works waits for further effects in a process.
func (c *changingMesh) works(process string) {
	c.t.Helper()
	before := c.count(c.by, process)
	meshtest.Await(c.t, "effects in "+process, func() bool { return c.count(c.by, process) >= before+3 })
}

func (c *changingMesh) count(in map[string]int, key string) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return in[key]
}

// failing writes an event that waits for retries, so that handled events lie behind an unacked one.
func (c *changingMesh) failing(consumer string) string {
	c.t.Helper()
	c.broken.Store(true)
	id := c.write(consumer, "order.created", "bad")
	c.AwaitStatus(id, outbox.StatusFailed)
	return id
}

func (c *changingMesh) drained() {
	c.t.Helper()
	meshtest.Await(c.t, "all durables to be empty", func() bool {
		list, err := c.admin.Durables(c.t.Context())
		for _, d := range list {
			if d.Lag() > 0 {
				return false
			}
		}
		return err == nil
	})
}

// eachOnce ends the traffic and the failures, and expects one effect of each event.
func (c *changingMesh) eachOnce() {
	c.t.Helper()
	c.stopTraffic()
	c.broken.Store(false)
	for _, id := range c.written {
		meshtest.Await(c.t, "the effect of event "+id, func() bool { return c.count(c.effects, id) > 0 })
	}
	c.AwaitCount(outbox.StatusPending, 0)
	c.AwaitCount(outbox.StatusDispatching, 0)
	c.AwaitCount(outbox.StatusFailed, 0)
	c.drained()
	for i, id := range c.written {
		if n := c.count(c.effects, id); n != 1 && (n != 2 || !slices.Contains(c.unsure, id)) {
			c.t.Errorf("event %d of %d had its effect %d times", i, len(c.written), n)
		}
	}
}

// inOrder expects that the events from a number on had their effects in order.
func (c *changingMesh) inOrder(from int) {
	c.t.Helper()
	c.mu.Lock()
	defer c.mu.Unlock()
	for aggregate, numbers := range c.order {
		last := from
		for _, n := range numbers {
			if n >= from && n < last {
				c.t.Errorf("%s was handled in the order %v", aggregate, numbers)
			}
			last = max(last, n)
		}
	}
}
