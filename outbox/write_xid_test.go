//go:build full

package outbox_test

import (
	"context"
	"testing"

	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// A writer that stood still between the two would be forgotten by the relay.
func TestTransactionHasItsIDBeforeItDrawsANumber(t *testing.T) {
	eachWay(t, func(t *testing.T, w *way) {
		for _, statement := range []string{
			`create function checked_number() returns bigint language plpgsql as $$
			begin
				if pg_current_xact_id_if_assigned() is null then
					raise exception 'a number is drawn before the transaction has an id';
				end if;
				return nextval('numbers');
			end $$`,
			`create sequence numbers`,
			`alter table mesh.outbox alter seq drop identity`,
			`alter table mesh.outbox alter seq set default checked_number()`,
		} {
			if _, err := w.pool.Exec(t.Context(), statement); err != nil {
				t.Fatal(err)
			}
		}
		for n := range 3 {
			events := make([]mesh.Event, n+1)
			for i := range events {
				events[i] = meshtest.Event("orders")
			}
			tx := w.begin()
			if _, err := tx.Write(t.Context(), outbox.DefaultSchema, events...); err != nil {
				t.Errorf("%d events: %v", len(events), err)
			}
			if err := tx.Rollback(); err != nil {
				t.Fatal(err)
			}
		}
	})
}

// Open transactions may have higher ids than the xmax of a snapshot, which is one past the highest that ended. One that was
// forgotten for that had its first event lie in the table until the next relay began, and later ones overtook it.
//
//test:slow
func TestOpenTransactionAboveAllThatEndedIsRemembered(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	var s fixture.Sink
	env.Handle(s.On("orders"))
	env.Relay(outbox.RelayConfig{})
	env.AwaitStatus(env.Write(meshtest.Event("orders"))[0].Row.ID, outbox.StatusDispatched)
	for range 20 {
		early, err := env.Pool.Begin(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		defer early.Rollback(context.Background())
		if _, err := early.Exec(t.Context(), `select pg_current_xact_id()`); err != nil {
			t.Fatal(err)
		}
		late, err := env.Pool.Begin(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		defer late.Rollback(context.Background())
		first, err := outbox.New(nil).Write(t.Context(), late, fixture.Apart("orders"))
		if err != nil {
			t.Fatal(err)
		}
		second, err := outbox.New(nil).Write(t.Context(), early, meshtest.Event("orders"))
		if err != nil {
			t.Fatal(err)
		}
		if err := early.Commit(t.Context()); err != nil {
			t.Fatal(err)
		}
		env.AwaitStatus(second[0].Row.ID, outbox.StatusDispatched)
		env.AwaitStatus(env.Write(meshtest.Event("orders"))[0].Row.ID, outbox.StatusDispatched) // with looks into the gap
		if err := late.Commit(t.Context()); err != nil {
			t.Fatal(err)
		}
		env.AwaitStatus(first[0].Row.ID, outbox.StatusDispatched)
	}
}
