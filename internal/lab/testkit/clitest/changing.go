package clitest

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
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/operator"
	"jetmesh/internal/upkeep"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// A ChangingMesh has light traffic, and counts the effects of its events. Its NATS users have the rights of release 0.1.
type ChangingMesh struct {
	*meshtest.Env // as a handler
	T             *testing.T
	Roles         *meshtest.Roles
	Admin         *mesh.Mesh
	StopRelay     func()
	StopTraffic   func()
	Unsure        []string    // events that a recovery may deliver once more
	broken        atomic.Bool // while set, events of the aggregate "bad" fail

	Mu      sync.Mutex
	Written []string
	Effects map[string]int   // by event
	By      map[string]int   // by process
	Order   map[string][]int // numbers of the events, by consumer and aggregate
}

type Numbered struct {
	N int `json:"n,omitempty"` // an event that is not part of the traffic has none
}

// NewChangingMesh makes the test parallel, and starts a mesh with a relay.
func NewChangingMesh(t *testing.T) *ChangingMesh {
	t.Helper()
	t.Parallel()
	return ChangingMeshOn(t, meshtest.StartFirstReleaseRoles(t))
}

func ChangingMeshOn(t *testing.T, roles *meshtest.Roles) *ChangingMesh {
	t.Helper()
	c := &ChangingMesh{T: t, StopTraffic: func() {}, Effects: map[string]int{}, By: map[string]int{}, Order: map[string][]int{}}
	c.Env = meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), roles.Connect(mesh.RoleAdmin))
	c.Connect(roles)
	c.StopRelay = c.StartRelay(c.Env, "")
	return c
}

func (c *ChangingMesh) Check(err error) {
	c.T.Helper()
	if err != nil {
		c.T.Fatal(err)
	}
}

func (c *ChangingMesh) Connect(roles *meshtest.Roles) {
	admin, err := mesh.New(roles.Connect(mesh.RoleAdmin), mesh.Config{Logger: c.Log})
	c.Check(err)
	c.Roles = roles
	c.Admin = admin
	c.Env = roles.As(c.Env, mesh.RoleHandler)
}

func (c *ChangingMesh) StartRelay(env *meshtest.Env, schema outbox.Schema) (stop func()) {
	r, stop := c.Roles.As(env, mesh.RoleRelay).Relay(outbox.RelayConfig{Schema: schema})
	meshtest.Await(c.T, "the relay to work", func() bool { return r.Stats().Active })
	return stop
}

// Jetmesh runs a command as the operator, and expects an exit code and words in its output.
func (c *ChangingMesh) Jetmesh(code int, want string, args ...string) string {
	c.T.Helper()
	got, out, errs := RunCommand(c.T, c.AsOperator(args)...)
	c.T.Logf("jetmesh %s %s\n%s%s", args[0], args[1], out, errs)
	if got != code || !strings.Contains(strings.Join(strings.Fields(out+errs), " "), want) {
		c.T.Fatalf("exit code %d, want %d and %q", got, code, want)
	}
	return out
}

func (c *ChangingMesh) AsOperator(args []string) []string {
	return append([]string{"--nats-url", c.Roles.URL(mesh.RoleAdmin), "--database-url", c.Pool.Config().ConnString(), "--log-level", "error"}, args...)
}

// WriteTo commits the next event. Without an aggregate it takes one of three.
func (c *ChangingMesh) WriteTo(d operator.Database, consumer, eventType, aggregate string) (id string, err error) {
	c.Mu.Lock()
	defer c.Mu.Unlock()
	n, ctx := len(c.Written), context.Background()
	if aggregate == "" {
		aggregate = fmt.Sprint(n % 3)
	}
	err = pgx.BeginFunc(ctx, d.DB, func(tx pgx.Tx) error {
		w, err := outbox.New(nil).WithSchema(outbox.Schema(d.Schema)).Write(ctx, tx, mesh.Event{Consumer: consumer, Type: eventType, AggregateType: "order", AggregateID: aggregate, Payload: fmt.Appendf(nil, `{"n":%d}`, n)})
		if err == nil {
			id = w[0].Row.ID
		}
		return err
	})
	c.Written = append(c.Written, id)
	return id, err
}

// own is a pool of the writers, who must not wait for the connections of handlers.
func (c *ChangingMesh) own(schema outbox.Schema) operator.Database {
	pool, err := pgxpool.New(c.T.Context(), c.Pool.Config().ConnString())
	c.Check(err)
	return operator.Database{DB: pool, Schema: operator.Schema(schema)}
}

func (c *ChangingMesh) WriteOne(consumer, eventType, aggregate string) string {
	c.T.Helper()
	d := c.own("mesh")
	defer d.DB.Close()
	id, err := c.WriteTo(d, consumer, eventType, aggregate)
	c.Check(err)
	return id
}

func (c *ChangingMesh) Schedule(consumer string) {
	e := meshtest.Event(consumer)
	e.NotBefore = time.Now().Add(time.Hour)
	c.Write(e)
}

func (c *ChangingMesh) Traffic(consumers ...string) { c.TrafficIn("mesh", consumers...) }

func (c *ChangingMesh) TrafficIn(schema outbox.Schema, consumers ...string) {
	d := c.own(schema)
	c.StopTraffic = c.Run("traffic", func(ctx context.Context) error {
		defer d.DB.Close()
		for i := 0; ; i++ {
			if _, err := c.WriteTo(d, consumers[i%len(consumers)], "order.created", ""); err != nil {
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

func (c *ChangingMesh) Effect(process string, d mesh.Delivery[Numbered]) error {
	if d.AggregateID == "bad" && c.broken.Load() {
		return mesh.RetryAfter(time.Second, errors.New("broken"))
	}
	c.Mu.Lock()
	defer c.Mu.Unlock()
	c.Effects[d.ID]++
	c.By[process]++
	c.Order[d.Consumer+d.AggregateID] = append(c.Order[d.Consumer+d.AggregateID], d.Data.N)
	return nil
}

// A ServiceCode is one version of a service.
type ServiceCode struct {
	Name      string
	Consumers string            // joined by commas
	Types     []string          // beside order.created
	Inbox     operator.Database // without one no Once hides a second delivery
	Ordered   bool
	AckWait   time.Duration
	Payloads  mesh.Payloads
	Before    func(mesh.Delivery[Numbered]) error
}

func (c *ChangingMesh) Inbox() operator.Database {
	return operator.Database{DB: c.Pool, Schema: "mesh"}
}

func (c *ChangingMesh) Subscriptions(process string, code ServiceCode) (subs []mesh.Subscription) {
	handle := func(_ context.Context, d mesh.Delivery[Numbered]) error {
		if code.Before != nil {
			if err := code.Before(d); err != nil {
				return err
			}
		}
		return c.Effect(process, d)
	}
	for consumer := range strings.SplitSeq(code.Consumers, ",") {
		for _, eventType := range append([]string{"order.created"}, code.Types...) {
			route := mesh.Route[Numbered]{Consumer: consumer, Type: eventType}
			s := mesh.Handle(route, handle)
			if code.Inbox.DB != nil {
				s = outbox.Handle(outbox.New(code.Inbox.DB).WithSchema(outbox.Schema(code.Inbox.Schema)), route, func(ctx context.Context, _ pgx.Tx, d mesh.Delivery[Numbered]) error { return handle(ctx, d) })
			}
			s.Name = code.Name
			s.Unordered = !code.Ordered
			s.AckWait = code.AckWait
			s.Payloads = code.Payloads
			s.MaxAttempts = 1000
			s.Concurrency = 3
			subs = append(subs, s)
		}
	}
	return subs
}

// Deploy starts a process, and waits until it has announced itself.
func (c *ChangingMesh) Deploy(process string, code ServiceCode) (stop func()) {
	c.T.Helper()
	env := *c.Env
	env.Mesh.Instance = process
	_, stop = env.Handle(c.Subscriptions(process, code)...)
	meshtest.Await(c.T, "process "+process, func() bool {
		list, _ := upkeep.Processes(c.T.Context(), c.Admin)
		for _, p := range list {
			if p.Instance == process {
				return true
			}
		}
		return false
	})
	return stop
}

// Works waits for further effects in a process.
func (c *ChangingMesh) Works(process string) {
	c.T.Helper()
	before := c.Lookup(c.By, process)
	meshtest.Await(c.T, "effects in "+process, func() bool { return c.Lookup(c.By, process) >= before+3 })
}

func (c *ChangingMesh) Lookup(in map[string]int, key string) int {
	c.Mu.Lock()
	defer c.Mu.Unlock()
	return in[key]
}

// Failing writes an event that waits for retries, so that handled events lie behind an unacked one.
func (c *ChangingMesh) Failing(consumer string) string {
	c.T.Helper()
	c.broken.Store(true)
	id := c.WriteOne(consumer, "order.created", "bad")
	c.AwaitStatus(id, outbox.StatusFailed)
	return id
}

func (c *ChangingMesh) Drained() {
	c.T.Helper()
	meshtest.Await(c.T, "all durables to be empty", func() bool {
		list, err := engine.Of(c.Admin).Registry.Durables(c.T.Context())
		for _, d := range list {
			if d.Lag() > 0 {
				return false
			}
		}
		return err == nil
	})
}

// EachOnce ends the traffic and the failures, and expects one effect of each event.
func (c *ChangingMesh) EachOnce() {
	c.T.Helper()
	c.StopTraffic()
	c.broken.Store(false)
	for _, id := range c.Written {
		meshtest.Await(c.T, "the effect of event "+id, func() bool { return c.Lookup(c.Effects, id) > 0 })
	}
	c.AwaitCount(outbox.StatusPending, 0)
	c.AwaitCount(outbox.StatusDispatching, 0)
	c.AwaitCount(outbox.StatusFailed, 0)
	c.Drained()
	for i, id := range c.Written {
		if n := c.Lookup(c.Effects, id); n != 1 && (n != 2 || !slices.Contains(c.Unsure, id)) {
			c.T.Errorf("event %d of %d had its effect %d times", i, len(c.Written), n)
		}
	}
}

// InOrder expects that the events from a number on had their effects in order.
func (c *ChangingMesh) InOrder(from int) {
	c.T.Helper()
	c.Mu.Lock()
	defer c.Mu.Unlock()
	for aggregate, numbers := range c.Order {
		last := from
		for _, n := range numbers {
			if n >= from && n < last {
				c.T.Errorf("%s was handled in the order %v", aggregate, numbers)
			}
			last = max(last, n)
		}
	}
}

func (c *ChangingMesh) Number(query string) (n int) {
	c.T.Helper()
	c.Check(c.Pool.QueryRow(c.T.Context(), query).Scan(&n))
	return n
}

// ExpectEffect counts an event that the test has written itself.
func (c *ChangingMesh) ExpectEffect(id string) {
	c.Mu.Lock()
	defer c.Mu.Unlock()
	c.Written = append(c.Written, id)
}
