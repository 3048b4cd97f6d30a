//go:build full

package delivery

import (
	"context"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// Serializable transactions fail each other by what they have read, and Postgres remembers that as locks while another one is
// open. So a relay and an operator must leave none, whatever the database's default.
func TestRelayAndOperatorTakePartInNoSerializableConflict(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	cfg := env.Pool.Config()
	cfg.ConnConfig.RuntimeParams["default_transaction_isolation"] = "serializable"
	serializable, err := pgxpool.NewWithConfig(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(serializable.Close)
	open, err := serializable.Begin(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer open.Rollback(context.Background())
	if _, err := open.Exec(t.Context(), `create table mine ()`); err != nil {
		t.Fatal(err)
	}

	strict := *env
	strict.Pool = serializable
	strict.Relay(outbox.RelayConfig{})
	m, _ := env.Handle(mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(_ context.Context, d mesh.Delivery[[]byte]) error {
		if d.Generation == 0 {
			return mesh.Permanent(context.Canceled)
		}
		return nil
	}))
	id := env.Write(meshtest.Event("orders"))[0].Row.ID
	env.AwaitStatus(id, outbox.StatusFailed)
	if _, err := (operator.Operator{DB: serializable, Mesh: m}).Replay(t.Context(), id, operator.Action{By: "ann"}); err != nil {
		t.Fatal(err)
	}
	env.AwaitStatus(id, outbox.StatusDispatched)
	if _, err := operator.DefaultSchema.Backlog(t.Context(), serializable); err != nil {
		t.Fatal(err)
	}

	// Only migrations write schema_version and schema_addition.
	rows, err := env.Pool.Query(t.Context(), `select distinct relation::regclass::text from pg_locks
		where mode = 'SIReadLock' and database = (select oid from pg_database where datname = current_database()) and relation::regclass::text not like '%schema_%'`)
	if err != nil {
		t.Fatal(err)
	}
	locked, err := pgx.CollectRows(rows, pgx.RowTo[string])
	if err != nil || len(locked) > 0 {
		t.Errorf("serializable reads of %q are remembered (error %v), want none", locked, err)
	}
}
