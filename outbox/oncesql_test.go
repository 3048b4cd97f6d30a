package outbox_test

import (
	"database/sql"
	"errors"
	"testing"
	"time"

	"github.com/google/uuid"

	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// entLikeTx has a transaction's methods, and no *sql.Tx to embed.
type entLikeTx struct{ outbox.SQLTx }

func (entLikeTx) Commit() error { return nil }

func (entLikeTx) Rollback() error { return nil }

func TestSQLFormsTakeOnlyTransactions(t *testing.T) {
	fixture.EachSQLDriver(t, func(t *testing.T, driver *fixture.SQLDriver) {
		ctx, env := t.Context(), meshtest.New(t)
		db := driver.On(t, env)
		box := outbox.NewORM(nil, func(tx outbox.SQLTx) outbox.SQLTx { return tx })
		calls := func(tx outbox.SQLTx) []error {
			written, published := fixture.Keyed(uuid.NewString()), fixture.Keyed(uuid.NewString())
			later := time.Now().Add(time.Hour)
			written.NotBefore = later
			published.NotBefore = later
			published.Consumer = ""
			_, writeErr := box.Write(ctx, tx, written)
			_, publishErr := box.Publish(ctx, tx, published)
			return []error{writeErr, publishErr,
				box.Reschedule(ctx, tx, written.IdempotencyKey, time.Date(2100, 1, 2, 3, 4, 5, 0, time.UTC)),
				box.Cancel(ctx, tx, published.IdempotencyKey)}
		}
		conn, err := db.Conn(ctx)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		for _, tx := range []outbox.SQLTx{db, conn, struct{ *sql.DB }{db}, nil, (*sql.Tx)(nil), fixture.BunLikeTx{}} {
			for i, err := range calls(tx) {
				if field, ok := errors.AsType[*mesh.FieldError](err); !ok || field.Field != "tx" {
					t.Errorf("call %d with a %T returned %v, want a FieldError for tx", i, tx, err)
				}
			}
		}
		err = fixture.InSQLTx(ctx, db, func(tx *sql.Tx) error {
			if err := box.Cancel(ctx, tx, uuid.NewString()); !errors.Is(err, outbox.ErrNotScheduled) {
				t.Errorf("Cancel of an unknown event returned %v, want ErrNotScheduled", err)
			}
			return errors.Join(append(append(calls(tx), calls(entLikeTx{tx})...), calls(fixture.BunLikeTx{Tx: tx})...)...)
		})
		const state = `select concat_ws(' ', (select count(*) from mesh.topic_scheduled),
			(select count(*) from mesh.scheduled where not_before = '2100-01-02 03:04:05Z'))`
		if got := scan[string](t, env, state); err != nil || got != "0 3" {
			t.Errorf("scheduled publishes and moved events: %s, error %v; want 0 3", got, err)
		}
	})
}

func TestMigrateSQLMakesTheSchemaOfMigrate(t *testing.T) {
	fixture.EachSQLDriver(t, func(t *testing.T, driver *fixture.SQLDriver) {
		ctx, env := t.Context(), meshtest.New(t)
		db, s := driver.On(t, env), outbox.Schema("other")
		results := make(chan error, 2)
		for range 2 {
			go func() { results <- s.MigrateSQL(ctx, db) }()
		}
		if err := errors.Join(<-results, <-results); err != nil {
			t.Fatal(err)
		}
		exec(t, env, `delete from other.meta`)
		if err := errors.Join(s.MigrateSQL(ctx, db), s.ValidateMigrations(ctx, connect(t, env.Pool.Config().ConnString()))); err != nil {
			t.Fatal(err)
		}
		if missing, err := operator.Schema(s).MissingIndexes(ctx, env.Pool); err != nil || len(missing) > 0 || db.Stats().OpenConnections > 0 {
			t.Errorf("missing indexes %v, error %v, %d open connections; want none", missing, err, db.Stats().OpenConnections)
		}
	})
}
