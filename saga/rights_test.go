//go:build full

package saga_test

import (
	"context"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/pg/pgrights"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga"
)

// With a service's grants, it writes events, handles them once, and runs sagas and their relay.
func TestDocumentedGrantsSuffice(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	address, err := url.Parse(w.url)
	if err != nil {
		t.Fatal(err)
	}
	role := "r" + strings.NewReplacer("/", "", "-", "_").Replace(address.Path)
	w.exec(`create role ` + role + ` login password 'x'`)
	t.Cleanup(func() {
		if _, err := w.pool.Exec(context.Background(), `drop owned by `+role); err != nil {
			t.Error(err)
		}
		if _, err := w.pool.Exec(context.Background(), `drop role `+role); err != nil {
			t.Error(err)
		}
	})
	w.exec(`grant all on orders, audit to ` + role) // the service's own
	for _, g := range pgrights.Grants(pgrights.Service) {
		w.exec(g.SQL("mesh", role))
	}
	address.User = url.UserPassword(role, "x")
	pool := w.connect(address.String())

	_, nc := natstest.Start(t)
	env := meshtest.On(t, w.pool, nc)
	env.Write(meshtest.Event("parcels"), meshtest.Event("parcels"), meshtest.Event("parcels"))
	w.exec(`select setval('mesh.outbox_seq_seq', 1, false)`)
	event := meshtest.Event("parcels")
	event.IdempotencyKey = "new"
	if err := outbox.New(pool).InTx(t.Context(), func(_ context.Context, tx pgx.Tx) error {
		_, err := outbox.New(nil).Write(t.Context(), tx, event)
		return err
	}); err == nil || !strings.Contains(err.Error(), "sequence of mesh.outbox was reset") {
		t.Errorf("a write with a colliding sequence number: %v, want an error that the sequence was reset", err)
	}
	env.Relay(outbox.RelayConfig{})
	meshtest.Await(t, "the relay to set the sequence right", func() bool { return query[int](w, `select last_value::int from mesh.outbox_seq_seq`) > 3 })
	env.Handle(outbox.Handle(outbox.New(pool), mesh.RawRoute("parcels", mesh.AnyType), func(context.Context, pgx.Tx, mesh.Delivery[[]byte]) error { return nil }))
	var written []outbox.Written
	for range 2 { // the second one finds the first
		err := outbox.New(pool).InTx(t.Context(), func(_ context.Context, tx pgx.Tx) (err error) {
			written, err = outbox.New(nil).Write(t.Context(), tx, mesh.Event{Consumer: "parcels", Type: "parcel.sent", AggregateType: "parcel", AggregateID: "P-1",
				IdempotencyKey: "sent-P-1", Payload: []byte(`{}`)})
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	env.AwaitStatus(written[0].Row.ID, outbox.StatusDispatched)

	x := w.executorOn(pool)
	for fail, want := range map[string]string{"": toldOK, "rule": toldOriginal} {
		if _, err := execute(t.Context(), x, w.order(fail, ok, ok)); told(err) != want {
			t.Errorf("fail %q: got %v, want the result %s", fail, err, want)
		}
	}
	if _, err := execute(t.Context(), x, w.order("rule", undoFails)); told(err) != toldLeft {
		t.Errorf("got %v, want a CompensationError", err)
	}
	r := w.relay(func(c *saga.RelayConfig) {
		c.Pool = pool
		c.Retention = time.Nanosecond
	})
	if total := w.toTheEnd(r); total.Dead != 1 { // of which an event tells
		t.Errorf("relay stats = %+v, want 1 dead saga", total)
	}
	for _, op := range []saga.Op{saga.Forward, saga.Compensate} {
		err := pgx.BeginFunc(t.Context(), pool, func(tx pgx.Tx) error {
			_, err := saga.Barrier(t.Context(), tx, "0198f0c4-5b1e-7c3a-9d2e-3f4a5b6c7d8e/1", op)
			return err
		})
		if err != nil {
			t.Error(err)
		}
	}
	if err := r.Purge(t.Context()); err != nil {
		t.Error(err)
	}
}
