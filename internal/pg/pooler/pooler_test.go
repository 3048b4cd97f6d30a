//go:build full

package pooler_test

import (
	"context"
	"errors"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/internal/lab/testkit/leaktest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/pg/anydriver"
	"jetmesh/internal/pg/pooler"
)

func TestMain(m *testing.M) { os.Exit(leaktest.Run(func() int { return pgtest.Run(m) })) }

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func TestOnlyAPoolerChangesTheMode(t *testing.T) {
	t.Parallel()
	direct := pgtest.URL(t, nil)
	pooled := pgtest.Bouncer(t, direct, 2)
	for _, c := range []struct {
		name, url string
		want      pgx.QueryExecMode
	}{
		{"direct", direct, pgx.QueryExecModeCacheStatement},
		{"pooled", pooled + "&pool_max_conns=1", pgx.QueryExecModeCacheDescribe},
		{"no cache", pooled + "&description_cache_capacity=0", pgx.QueryExecModeExec},
		{"chosen", pooled + "&default_query_exec_mode=cache_statement", pgx.QueryExecModeCacheStatement},
	} {
		cfg := must(pgxpool.ParseConfig(c.url))
		conn := must(pooler.Connect(t.Context(), cfg.ConnConfig))
		defer conn.Close(t.Context())
		pool := must(pooler.NewPool(t.Context(), cfg))
		defer pool.Close()
		copied := must(pooler.NewPool(t.Context(), pool.Config()))
		defer copied.Close()
		check := func(conn *pgx.Conn) {
			if got := conn.Config().DefaultQueryExecMode; got != c.want {
				t.Errorf("%s: the mode is %v, want %v", c.name, got, c.want)
			}
		}
		check(conn)
		var clients sync.WaitGroup
		for i := range 16 {
			clients.Go(func() {
				from := []*pgxpool.Pool{copied, pool}[i%2]
				if err := from.AcquireFunc(t.Context(), func(c *pgxpool.Conn) error { check(c.Conn()); return nil }); err != nil {
					t.Errorf("%s: %v", c.name, err)
				}
			})
		}
		clients.Wait()
	}
}

func TestSessionModeIsToldFromTransactionMode(t *testing.T) {
	t.Parallel()
	direct := pgtest.URL(t, nil)
	busy := pgtest.Bouncer(t, direct, 3)
	var load sync.WaitGroup
	defer load.Wait()
	loading, stop := context.WithCancel(t.Context())
	defer stop()
	for range 2 {
		conn := must(pgx.Connect(t.Context(), busy))
		load.Go(func() {
			defer conn.Close(t.Context())
			for loading.Err() == nil {
				must(conn.Exec(t.Context(), `select pg_sleep(0.002)`))
			}
		})
	}
	for _, c := range []struct {
		name, url string
		want      bool
	}{
		{"direct", direct, true},
		{"sessions", pgtest.BouncerInMode(t, direct, "session", 2), true},
		{"one session", pgtest.BouncerInMode(t, direct, "session", 1), true},
		{"transactions", pgtest.Bouncer(t, direct, 4), false},
		{"transactions of many clients", busy, false},
	} {
		conn := must(pgx.Connect(t.Context(), c.url))
		defer conn.Close(t.Context())
		if got, err := pooler.KeepsSession(t.Context(), conn); got != c.want || err != nil {
			t.Errorf("%s: got %v, %v", c.name, got, err)
		}
	}
}

func TestExhaustedTransactionPoolerIsNotTakenForSessionMode(t *testing.T) {
	t.Parallel()
	ctx, url := t.Context(), pgtest.Bouncer(t, pgtest.URL(t, nil), 1)
	connect := func() *pgconn.PgConn {
		conn := must(pgconn.Connect(ctx, url))
		t.Cleanup(func() { conn.Close(context.Background()) })
		return conn
	}
	own, other, handler := pooler.BackendOf(connect()), pooler.BackendOf(connect()), connect()
	calls := 0
	// A slow handler takes the only session after the first question, and frees it for the second.
	behindHandler := func(ctx context.Context) (uint32, error) {
		calls++
		if calls == 2 {
			must(handler.Exec(ctx, `commit`).ReadAll())
		}
		pid, err := own(ctx)
		if calls == 1 {
			must(handler.Exec(ctx, `begin`).ReadAll())
		}
		return pid, err
	}
	if got, err := pooler.Separate(ctx, behindHandler, other); got || err != nil {
		t.Errorf("got %v, %v; want false", got, err)
	}
}

func TestPollPingsOnlyAfterABrokenConnection(t *testing.T) {
	t.Parallel()
	url, ctx, pings := pgtest.URL(t, nil), t.Context(), 0
	cfg := must(pgxpool.ParseConfig(url))
	cfg.ShouldPing = func(context.Context, pgxpool.ShouldPingParams) bool {
		pings++
		return true
	}
	pool := must(pooler.NewPool(ctx, cfg))
	defer pool.Close()
	var pid int
	poll := func(ctx context.Context) error { return pool.QueryRow(ctx, `select pg_backend_pid()`).Scan(&pid) }
	if err := pooler.WithoutPing(ctx, poll); err != nil || pings > 0 {
		t.Fatalf("got %v after %d pings, want no error and no ping", err, pings)
	}
	other := must(pgx.Connect(ctx, url))
	defer other.Close(ctx)
	for ended := false; !ended; {
		ended = must(other.Exec(ctx, `select pg_terminate_backend(pid) from pg_stat_activity where pid = $1`, pid)).RowsAffected() == 0
	}
	if err := pooler.WithoutPing(ctx, poll); err != nil || pings == 0 {
		t.Errorf("got %v after %d pings, want no error and a ping", err, pings)
	}
}

func TestCopyOfAPoolFromNew2KeepsItsHooksAndFindsThePooler(t *testing.T) {
	t.Parallel()
	ctx, direct := t.Context(), pgtest.URL(t, nil)
	pooled := pgtest.Bouncer(t, direct, 2)
	for _, c := range []struct {
		name, url string
		chosen    *pgx.QueryExecMode
		down      bool // while the pool is copied
		want      pgx.QueryExecMode
	}{
		{name: "direct", url: direct, want: pgx.QueryExecModeCacheStatement},
		{name: "pooled", url: pooled, want: pgx.QueryExecModeCacheDescribe},
		{name: "down", url: pooled, down: true, want: pgx.QueryExecModeCacheDescribe},
		{name: "no cache", url: pooled + "&description_cache_capacity=0", want: pgx.QueryExecModeExec},
		{name: "chosen in the URL", url: pooled + "&default_query_exec_mode=cache_statement", want: pgx.QueryExecModeCacheStatement},
		{name: "chosen in Go", url: pooled, chosen: new(pgx.QueryExecModeSimpleProtocol), want: pgx.QueryExecModeSimpleProtocol},
	} {
		t.Run(c.name, func(t *testing.T) {
			var down atomic.Bool
			down.Store(c.down)
			opts := pgxpool.Options{AfterConnect: func(_ context.Context, conn *pgx.Conn) error {
				conn.PgConn().CustomData()["hooked"] = true
				return nil
			}}
			opts.Connection.DefaultQueryExecMode = c.chosen
			opts.Connection.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
				if down.Load() {
					return nil, errors.New("the tunnel is down")
				}
				return new(net.Dialer).DialContext(ctx, network, address)
			}
			app := must(pgxpool.New2(ctx, c.url+"&pool_min_conns=2", opts))
			defer app.Close()
			copied := must(pooler.Copy(ctx, app.Config(), 1))
			defer copied.Close()
			if err := copied.Ping(ctx); anydriver.IsUnreachable(err) != c.down {
				t.Errorf("the ping returned %v", err)
			}
			down.Store(false)
			held := must(copied.Acquire(ctx))
			defer held.Release()
			conn := held.Conn()
			if got := conn.Config().DefaultQueryExecMode; got != c.want {
				t.Errorf("the mode is %v, want %v", got, c.want)
			}
			if conn.PgConn().CustomData()["hooked"] != true || copied.Stat().MaxConns() != 1 {
				t.Error("want the application's hook, and one connection")
			}
			if got, want := pooler.Target(app), conn.PgConn().ConnectionInfo(); got.Database != want.Database || got.Port != want.Port {
				t.Errorf("the target is %+v, want %+v", got, want)
			}
			if got := must(pooler.KeepsSession(ctx, conn)); got != (c.url == direct) {
				t.Errorf("KeepsSession returned %v", got)
			}
		})
	}
}
