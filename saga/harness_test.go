package saga_test

import (
	"context"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/rs/zerolog"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/saga"
)

// A world is a service with its database, and a participant, which is an HTTP server with another one.
type world struct {
	t       testing.TB
	pool    *pgxpool.Pool
	url     string // of the service's database
	part    *participant
	server  *httptest.Server
	durable bool
	names   int
}

const serviceTables = `
create table orders (id text primary key, version int not null default 1, answers text not null);
-- Each transaction's first change of a header, in order.
create table audit (n bigint generated always as identity, id uuid, old_outcome text, new_outcome text, old_epoch bigint, new_epoch bigint);
create function audit() returns trigger language plpgsql as $$
begin
	insert into audit (id, old_outcome, new_outcome, old_epoch, new_epoch) values (new.id, old.outcome, new.outcome, old.epoch, new.epoch);
	return null;
end $$;
create trigger audit after update on mesh.saga for each row when (old.xmin <> new.xmin) execute function audit();`

func serviceDatabase(ctx context.Context, url string) error {
	if err := meshtest.Migrate(ctx, url); err != nil {
		return err
	}
	return runSQL(ctx, url, serviceTables)
}

func participantDatabase(ctx context.Context, url string) error {
	conn, err := pgx.Connect(ctx, url)
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	if err := saga.CreateBarrier(ctx, conn, "mesh"); err != nil {
		return err
	}
	_, err = conn.Exec(ctx, `create table effect (key text primary key, applied int not null, alive bool not null)`)
	return err
}

func runSQL(ctx context.Context, url, sql string) error {
	conn, err := pgx.Connect(ctx, url)
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	_, err = conn.Exec(ctx, sql)
	return err
}

func newWorld(t testing.TB) *world {
	t.Helper()
	w := &world{t: t, durable: true, url: pgtest.URL(t, serviceDatabase)}
	w.pool = w.connect(w.url)
	w.part = &participant{pool: pgtest.Pool(t, participantDatabase), service: w.pool, failures: map[string]int{}}
	w.server = httptest.NewServer(w.part)
	t.Cleanup(w.server.Close)
	return w
}

func (w *world) connect(url string) *pgxpool.Pool {
	w.t.Helper()
	cfg, err := pgxpool.ParseConfig(url)
	if err != nil {
		w.t.Fatal(err)
	}
	cfg.MaxConns = 8
	pool, err := pgxpool.NewWithConfig(context.Background(), cfg)
	if err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(pool.Close)
	return pool
}

func (w *world) executor(change ...func(*saga.Config)) *saga.Executor {
	w.t.Helper()
	return w.executorOn(w.pool, change...)
}

func (w *world) executorOn(pool *pgxpool.Pool, change ...func(*saga.Config)) *saga.Executor {
	w.t.Helper()
	cfg := configure(pool, w.server.URL, w.durable)
	for _, c := range change {
		c(&cfg)
	}
	x, err := saga.New(cfg)
	if err != nil {
		w.t.Fatal(err)
	}
	return x
}

func configure(pool *pgxpool.Pool, participant string, durable bool) saga.Config {
	return saga.Config{Pool: pool, InMemory: !durable, Registry: registry(participant), Logger: zerolog.Nop(), SettleTimeout: 30 * time.Second}
}

func (w *world) relay(change ...func(*saga.RelayConfig)) *saga.Relay {
	w.t.Helper()
	cfg := saga.RelayConfig{Pool: w.pool, Registry: registry(w.server.URL), OrphanAfter: time.Nanosecond, Logger: zerolog.Nop()}
	for _, c := range change {
		c(&cfg)
	}
	r, err := saga.NewRelay(cfg)
	if err != nil {
		w.t.Fatal(err)
	}
	return r
}

// expire lets every lease and every pause end.
func (w *world) expire() {
	w.t.Helper()
	w.exec(`update mesh.saga set due_at = now() - interval '1 second' where outcome in ('running', 'aborting')`)
}

func (w *world) exec(sql string, args ...any) {
	w.t.Helper()
	if _, err := w.pool.Exec(context.Background(), sql, args...); err != nil {
		w.t.Fatal(err)
	}
}

func query[T any](w *world, sql string, args ...any) T {
	w.t.Helper()
	rows, err := w.pool.Query(context.Background(), sql, args...)
	if err != nil {
		w.t.Fatal(err)
	}
	v, err := pgx.CollectExactlyOneRow(rows, pgx.RowTo[T])
	if err != nil {
		w.t.Fatal(err)
	}
	return v
}

// toTheEnd runs the relay until every saga has ended. A day goes by after each pass, so that a failing undo outlives
// RetryFor. It fails the test if that takes too many passes.
func (w *world) toTheEnd(r *saga.Relay) (total saga.Stats) {
	w.t.Helper()
	const open = `select count(*) from mesh.saga where outcome in ('running', 'aborting')`
	for range saga.MaxPasses + 2 {
		w.expire()
		s, err := r.RunOnce(w.t.Context())
		if err != nil {
			w.t.Fatal(err)
		}
		total.Claimed += s.Claimed
		total.Compensated += s.Compensated
		total.Failed += s.Failed
		total.Dead += s.Dead
		if query[int64](w, open) == 0 {
			checked("relay-finishes")
			return total
		}
		w.exec(`update mesh.saga set created_at = created_at - interval '1 day' where outcome = 'aborting'`)
	}
	w.t.Errorf("invariant relay-finishes: %d sagas have not ended", query[int64](w, open))
	return total
}
