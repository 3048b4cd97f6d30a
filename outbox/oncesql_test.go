package outbox_test

import (
	"bytes"
	"context"
	"database/sql"
	"errors"
	"io"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/lib/pq"

	"jetmesh/internal/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// A sqlDriver opens pools of database/sql whose connections can lose the answer to a COMMIT.
type sqlDriver struct {
	name       string
	loseCommit atomic.Bool // the next COMMIT takes effect, and its connection breaks
}

func eachSQLDriver(t *testing.T, test func(*testing.T, *sqlDriver)) {
	t.Parallel()
	for _, name := range []string{"pgx", "pq"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, &sqlDriver{name: name})
		})
	}
}

func (d *sqlDriver) open(t *testing.T, url string) (db *sql.DB) {
	t.Helper()
	if d.name == "pq" {
		connector, err := pq.NewConnector(url)
		if err != nil {
			t.Fatal(err)
		}
		connector.Dialer(d)
		db = sql.OpenDB(connector)
	} else {
		cfg, err := pgx.ParseConfig(url)
		if err != nil {
			t.Fatal(err)
		}
		cfg.DialFunc = func(_ context.Context, network, address string) (net.Conn, error) { return d.Dial(network, address) }
		db = stdlib.OpenDB(*cfg)
	}
	t.Cleanup(func() { db.Close() })
	return db
}

func (d *sqlDriver) on(t *testing.T, env *meshtest.Env) *sql.DB {
	return d.open(t, env.Pool.Config().ConnString())
}

func (d *sqlDriver) Dial(network, address string) (net.Conn, error) {
	return d.DialTimeout(network, address, 0)
}

func (d *sqlDriver) DialTimeout(network, address string, timeout time.Duration) (net.Conn, error) {
	conn, err := net.DialTimeout(network, address, timeout)
	return commitLosingConn{conn, d}, err
}

type commitLosingConn struct {
	net.Conn
	d *sqlDriver
}

func (c commitLosingConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if bytes.Contains(p[:n], []byte("COMMIT\x00")) && c.d.loseCommit.CompareAndSwap(true, false) {
		c.Close()
		return 0, io.ErrUnexpectedEOF
	}
	return n, err
}

func inSQLTx(ctx context.Context, db *sql.DB, fn func(*sql.Tx) error) error {
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer tx.Rollback()
	if err := fn(tx); err != nil {
		return err
	}
	return tx.Commit()
}

// entLikeTx has a transaction's methods, and no *sql.Tx to embed.
type entLikeTx struct{ outbox.SQLTx }

func (entLikeTx) Commit() error { return nil }

func (entLikeTx) Rollback() error { return nil }

// bunLikeTx drops the arguments of a query.
type bunLikeTx struct{ *sql.Tx }

func (b bunLikeTx) QueryContext(ctx context.Context, query string, _ ...any) (*sql.Rows, error) {
	return b.Tx.QueryContext(ctx, query)
}

func TestSQLFormsTakeOnlyTransactions(t *testing.T) {
	eachSQLDriver(t, func(t *testing.T, driver *sqlDriver) {
		ctx, env := t.Context(), meshtest.New(t)
		db := driver.on(t, env)
		calls := func(tx outbox.SQLTx) []error {
			written, published := keyed(uuid.NewString()), keyed(uuid.NewString())
			later := time.Now().Add(time.Hour)
			written.NotBefore = later
			published.NotBefore = later
			published.Consumer = ""
			_, noteErr := outbox.FirstDelivery(ctx, tx, mesh.Delivery[int]{Event: mesh.Event{ID: uuid.NewString()}})
			_, writeErr := outbox.WriteEventsSQL(ctx, tx, written)
			_, publishErr := outbox.PublishEventsSQL(ctx, tx, published)
			return []error{noteErr, writeErr, publishErr,
				outbox.RescheduleSQL(ctx, tx, written.IdempotencyKey, time.Date(2100, 1, 2, 3, 4, 5, 0, time.UTC)),
				outbox.CancelSQL(ctx, tx, published.IdempotencyKey)}
		}
		conn, err := db.Conn(ctx)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		for _, tx := range []outbox.SQLTx{db, conn, struct{ *sql.DB }{db}, nil, (*sql.Tx)(nil), bunLikeTx{}} {
			for i, err := range calls(tx) {
				if field, ok := errors.AsType[*mesh.FieldError](err); !ok || field.Field != "tx" {
					t.Errorf("call %d with a %T returned %v, want a FieldError for tx", i, tx, err)
				}
			}
		}
		err = inSQLTx(ctx, db, func(tx *sql.Tx) error {
			if err := outbox.CancelSQL(ctx, tx, uuid.NewString()); !errors.Is(err, outbox.ErrNotScheduled) {
				t.Errorf("CancelSQL of an unknown event returned %v, want ErrNotScheduled", err)
			}
			return errors.Join(append(append(calls(tx), calls(entLikeTx{tx})...), calls(bunLikeTx{tx})...)...)
		})
		const state = `select concat_ws(' ', (select count(*) from mesh.inbox), (select count(*) from mesh.topic_scheduled),
			(select count(*) from mesh.scheduled where not_before = '2100-01-02 03:04:05Z'))`
		if got := scan[string](t, env, state); err != nil || got != "3 0 3" {
			t.Errorf("notes, scheduled publishes and moved events: %s, error %v; want 3 0 3", got, err)
		}
	})
}

func TestMigrateSQLMakesTheSchemaOfMigrate(t *testing.T) {
	eachSQLDriver(t, func(t *testing.T, driver *sqlDriver) {
		ctx, env := t.Context(), meshtest.New(t)
		db, s := driver.on(t, env), outbox.Schema("other")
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
		if missing, err := s.MissingIndexes(ctx, env.Pool); err != nil || len(missing) > 0 || db.Stats().OpenConnections > 0 {
			t.Errorf("missing indexes %v, error %v, %d open connections; want none", missing, err, db.Stats().OpenConnections)
		}
	})
}
