//go:build full

package tenant_test

import (
	"context"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/lab/testkit/leaktest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga"
	"jetmesh/saga/command"
	"jetmesh/saga/flow"
)

func TestMain(m *testing.M) { os.Exit(leaktest.Run(func() int { return pgtest.Run(m) })) }

var (
	placed = mesh.Topic[int]{Type: "order.placed", AggregateType: "order"}
	paid   = mesh.Topic[int]{Type: "order.paid", AggregateType: "order"}
)

// A world is the mesh that all trials share.
type world struct {
	*meshtest.Env
	other    *meshtest.Env // a second outbox
	box      outbox.Client[pgx.Tx]
	sagas    *saga.Executor
	commands command.Commands
	flows    flow.Runner[int, pgx.Tx]
}

func newWorld(t *testing.T) *world {
	w := &world{Env: meshtest.New(t)}
	c := trial{world: w, t: t, id: "reader"}
	w.other = meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), w.NC)
	w.box = outbox.New(w.Pool)
	w.flows = flow.New(w.box, flow.Definition[int]{Name: "order", Steps: []flow.Step[int]{flow.Await[int](paid).Within(time.Hour)}})
	w.commands = command.Commands{Mesh: w.NewMesh()}
	var err error
	w.sagas, err = saga.New(saga.Config{Pool: w.Pool, Service: "shop", ContextHeaders: []string{"tenant"}, Logger: w.Log})
	c.must(err)
	_, err = w.Pool.Exec(t.Context(), `create table effect (aggregate_id text)`)
	c.must(err)

	record := func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[[]byte]) error {
		_, err := tx.Exec(ctx, `insert into effect values ($1)`, d.AggregateID)
		return err
	}
	w.Handle(
		w.flows.Subscription(),
		mesh.Handle(placed.Subscriber("reader", mesh.FromOldest), func(context.Context, mesh.Delivery[int]) error { return nil }),
		outbox.Handle(w.box, mesh.RawRoute("single", mesh.AnyType), record),
		outbox.HandleBatch(w.box, mesh.RawRoute("batch", mesh.AnyType), func(ctx context.Context, tx pgx.Tx, b mesh.Batch[[]byte]) error {
			for _, d := range b {
				if err := record(ctx, tx, d.Delivery); err != nil {
					return err
				}
			}
			return nil
		}),
	)
	w.Relay(outbox.RelayConfig{})
	w.other.Relay(outbox.RelayConfig{})
	c.await(`count(*) = 2 from mesh.topic_subscriber where consumer in ($1, 'flow-order')`)
	return w
}

// A trial is two calls that use one id for their aggregate, key and name.
type trial struct {
	*world
	t             *testing.T
	id            string
	first, second string // the tenants of the calls
}

func (c trial) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c trial) contextOf(tenant string) context.Context {
	return mesh.WithHeader(c.t.Context(), "tenant", tenant)
}

func (c trial) as(tenant string, fn func(context.Context, pgx.Tx) error) error {
	return c.box.InTx(c.contextOf(tenant), fn)
}

// exec runs a statement in which $1 is the trial's id.
func (c trial) exec(statement string) {
	c.t.Helper()
	_, err := c.Pool.Exec(c.t.Context(), statement, c.id)
	c.must(err)
}

// holds selects a condition in which $1 is the trial's id.
func (c trial) holds(condition string) (holds bool) {
	c.t.Helper()
	c.must(c.Pool.QueryRow(c.t.Context(), `select `+condition, c.id).Scan(&holds))
	return holds
}

func (c trial) await(condition string) {
	c.t.Helper()
	meshtest.Await(c.t, condition, func() bool { return c.holds(condition) })
}

// unlessRefused fails the test for an error that is not about tenants or aggregates.
func (c trial) unlessRefused(err error, o outcome) outcome {
	c.t.Helper()
	if err != nil && (strings.Contains(err.Error(), "another tenant") || strings.Contains(err.Error(), "another aggregate")) {
		return refused
	}
	c.must(err)
	return o
}

func apartUnless(met bool, o outcome) outcome {
	if met {
		return o
	}
	return apart
}

func repetition(existed, different bool) outcome {
	if different {
		return differs
	}
	return apartUnless(existed, repeat)
}
