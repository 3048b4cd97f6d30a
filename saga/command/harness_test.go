package command_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/rs/zerolog"

	"jetmesh/internal/devserver/natsd"
	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/faketime"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/mesh"
	"jetmesh/saga/command"
)

// An env is a server with the streams of a mesh.
type env struct {
	t   testing.TB
	url string
	via []nats.Option // how to reach a server without a port
	nc  *nats.Conn
	log zerolog.Logger
	m   *mesh.Mesh
	command.Commands
}

func start(t testing.TB) *env {
	t.Helper()
	if faketime.Active() {
		return at(t, "nats://in-process", nats.InProcessServer(faketime.NATS(t, natsd.Config{})))
	}
	s := natstest.Run(t, natsd.Config{})
	return at(t, s.URL())
}

func at(t testing.TB, url string, via ...nats.Option) *env {
	t.Helper()
	e := &env{t: t, url: url, via: via, log: meshtest.Logger(t)}
	e.nc, e.m = e.mesh(mesh.Config{})
	if err := engine.Of(e.m).Topology.ApplyTopology(t.Context(), meshtest.Topology); err != nil {
		t.Fatal(err)
	}
	e.Commands = command.Commands{Mesh: e.m}
	return e
}

// mesh is a mesh on a connection of its own.
func (e *env) mesh(cfg mesh.Config) (*nats.Conn, *mesh.Mesh) {
	e.t.Helper()
	nc, err := mesh.Connect(e.url, e.via...)
	if err != nil {
		e.t.Fatal(err)
	}
	e.t.Cleanup(nc.Close)
	cfg.Logger = e.log
	m, err := mesh.New(nc, cfg)
	if err != nil {
		e.t.Fatal(err)
	}
	return nc, m
}

// quick is settings under which a test needs not wait.
func quick() command.ExecutorConfig {
	return command.ExecutorConfig{
		AckWait: time.Second, SweepInterval: 100 * time.Millisecond,
		Backoff: mesh.Backoff{Base: time.Millisecond, Cap: 10 * time.Millisecond},
	}
}

// never is a backoff that a test does not see the end of.
func never() command.ExecutorConfig {
	cfg := quick()
	cfg.Backoff = mesh.Backoff{Base: 999 * time.Hour, Cap: 999 * time.Hour}
	return cfg
}

// execute runs an executor in a process of its own, as it were, until the test ends or stop is called.
func (e *env) execute(cfg command.ExecutorConfig, handlers ...command.Handler) (x *command.Executor, stop func()) {
	e.t.Helper()
	_, m := e.mesh(mesh.Config{})
	return e.executeOn(m, cfg, handlers...)
}

func (e *env) executeOn(m *mesh.Mesh, cfg command.ExecutorConfig, handlers ...command.Handler) (x *command.Executor, stop func()) {
	e.t.Helper()
	cfg.Logger = e.log
	x = command.NewExecutor(m, cfg)
	x.Handle(handlers...)
	return x, e.run("executor", x.Run)
}

func (e *env) run(what string, run func(context.Context) error) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		if err := run(ctx); err != nil {
			e.t.Errorf("%s: %v", what, err)
		}
	}()
	stop = func() { cancel(); <-done }
	e.t.Cleanup(stop)
	return stop
}

var made atomic.Int64

// refund is a valid command without a key.
func refund() command.Command {
	return command.Command{
		Consumer: "payment", Type: "payment.refund", AggregateType: "order", AggregateID: fmt.Sprintf("O-%d", made.Add(1)),
		Payload: []byte(`{"cents": 1200}`),
	}
}

func keyed(key string) command.Command {
	c := refund()
	c.IdempotencyKey = key
	return c
}

func (e *env) enqueue(c command.Command) command.Command {
	e.t.Helper()
	q, err := e.Enqueue(e.t.Context(), c)
	if err != nil {
		e.t.Fatal(err)
	}
	return q.Command
}

func (e *env) get(id string) command.Command {
	e.t.Helper()
	c, _, err := e.Get(e.t.Context(), id)
	if err != nil {
		e.t.Fatal(err)
	}
	return c
}

func (e *env) await(id, what string, holds func(c *command.Command) bool) (c command.Command) {
	e.t.Helper()
	meshtest.Await(e.t, fmt.Sprintf("command %s to be %s", id, what), func() bool {
		c = e.get(id)
		return holds(&c)
	})
	return c
}

func (e *env) awaitStatus(id, status string) command.Command {
	e.t.Helper()
	return e.await(id, status, func(c *command.Command) bool { return c.Status == status })
}

// fields are those that an error is about, in their order.
func fields(err error) (list []string) {
	switch e := err.(type) {
	case *mesh.FieldError:
		list = append(list, e.Field)
	case *mesh.KeyError:
		list = append(list, "idempotencyKey")
	case interface{ Unwrap() []error }:
		for _, part := range e.Unwrap() {
			list = append(list, fields(part)...)
		}
	case interface{ Unwrap() error }:
		return fields(e.Unwrap())
	}
	return list
}

// all reads a list page by page.
func all(t *testing.T, v *command.View, f command.Filter, limit int) (ids []string) {
	t.Helper()
	for cursor := ""; ; {
		page, next, _, err := v.List(f, limit, cursor)
		if err != nil || len(page) > limit || next != "" && len(page) != limit {
			t.Fatalf("got %d commands, cursor %q, %v; want at most %d, and a cursor only on a full page", len(page), next, err, limit)
		}
		for _, c := range page {
			ids = append(ids, c.ID)
		}
		if next == "" {
			return ids
		}
		cursor = next
	}
}

func (e *env) bucket() jetstream.Stream {
	e.t.Helper()
	stream, err := e.m.JetStream().Stream(e.t.Context(), "KV_mesh-commands")
	if err != nil {
		e.t.Fatal(err)
	}
	return stream
}

func (e *env) used() int64 { return int64(e.bucket().CachedInfo().State.Bytes) }

// resize gives the bucket a size of which it uses a share.
func (e *env) resize(share float64) {
	e.t.Helper()
	cfg := e.bucket().CachedInfo().Config
	cfg.MaxBytes = int64(float64(e.used()) / share)
	if _, err := e.m.JetStream().UpdateStream(e.t.Context(), cfg); err != nil {
		e.t.Fatal(err)
	}
}
