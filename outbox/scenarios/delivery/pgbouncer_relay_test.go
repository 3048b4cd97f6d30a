//go:build full

package delivery

import (
	"context"
	"database/sql"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/rs/zerolog"

	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/logtest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestRelayBehindAPoolerNeedsNoSettingAndKeepsThePoolsHooks(t *testing.T) {
	t.Parallel()
	direct := meshtest.New(t)
	cfg, err := pgxpool.ParseConfig(pgtest.Bouncer(t, direct.Pool.Config().ConnString(), fixture.BouncerSessions))
	if err != nil {
		t.Fatal(err)
	}
	password := cfg.ConnConfig.Password
	var connected, acquired atomic.Bool
	cfg.ConnConfig.Password = "expired"
	cfg.BeforeConnect = func(_ context.Context, c *pgx.ConnConfig) error { c.Password = password; return nil }
	cfg.AfterConnect = func(context.Context, *pgx.Conn) error { connected.Store(true); return nil }
	cfg.PrepareConn = func(context.Context, *pgx.Conn) (bool, error) { acquired.Store(true); return true, nil }
	through := *direct
	if through.Pool, err = pgxpool.NewWithConfig(t.Context(), cfg); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(through.Pool.Close)
	through.Relay(outbox.RelayConfig{})
	direct.Handle(new(fixture.Sink).On("orders"))
	direct.AwaitStatus(direct.Write(meshtest.Event("orders"))[0].Row.ID, outbox.StatusDispatched)
	if !connected.Load() || !acquired.Load() {
		t.Errorf("AfterConnect ran: %v, PrepareConn ran: %v", connected.Load(), acquired.Load())
	}
}

func TestErrorOfAPreparedStatementBehindAPoolerNamesTheSetting(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	url := pgtest.Bouncer(t, env.Pool.Config().ConnString(), 1)
	write := func(tx pgx.Tx) error {
		_, err := outbox.New(nil).Write(t.Context(), tx, meshtest.Event("orders"))
		return err
	}
	for name, work := range map[string]func(*pgxpool.Pool) error{
		"Write": func(db *pgxpool.Pool) error { return pgx.BeginFunc(t.Context(), db, write) },
		"InTx": func(db *pgxpool.Pool) error {
			return outbox.New(db).InTx(t.Context(), func(_ context.Context, tx pgx.Tx) error {
				_, err := tx.Exec(t.Context(), `select $1::int`, 1)
				return err
			})
		},
		"a read": func(db *pgxpool.Pool) error {
			_, err := operator.DefaultSchema.State(t.Context(), db)
			return err
		},
	} {
		var err error
		for range 2 { // the second client finds the first one's statement in the session
			db, openErr := pgxpool.New(t.Context(), url)
			if openErr != nil {
				t.Fatal(openErr)
			}
			err = work(db)
			db.Close()
		}
		if err == nil || strings.Count(err.Error(), "default_query_exec_mode=cache_describe") != 1 {
			t.Errorf("%s: got %v, want the setting once", name, err)
		}
	}
}

func TestStartWarnsIfOnceHandlersCanTakeEveryConnection(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t) // its pool has 16 connections
	once := func(consumer string, concurrency int) mesh.Subscription {
		s := outbox.Handle(outbox.New(env.Pool), mesh.RawRoute(consumer, mesh.AnyType), func(context.Context, pgx.Tx, mesh.Delivery[[]byte]) error { return nil })
		s.Concurrency = concurrency
		return s
	}
	db, err := sql.Open("pgx", env.Pool.Config().ConnString())
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	db.SetMaxOpenConns(4)
	viaSQL := func(db *sql.DB) mesh.Subscription {
		s := outbox.Handle(outbox.NewSQL(db), mesh.Route[any]{Consumer: "orders", Type: mesh.AnyType}, func(context.Context, *sql.Tx, mesh.Delivery[any]) error { return nil })
		s.Concurrency = 16
		return s
	}
	onThePool := stdlib.OpenDBFromPool(env.Pool)
	defer onThePool.Close()
	for want, subs := range map[string][]mesh.Subscription{
		``:                                  {once("orders", 8), once("bills", 7)},
		`"concurrency":16,"connections":16`: {once("orders", 8), once("bills", 8)},
		`"concurrency":16,"connections":4`:  {viaSQL(db)},
		`"concurrency":19,"connections":16`: {viaSQL(onThePool), once("bills", 3)},
	} {
		var log logtest.Log
		m, err := mesh.New(env.NC, mesh.Config{Logger: zerolog.New(&log)})
		if err != nil {
			t.Fatal(err)
		}
		m.Handle(subs...)
		ended, cancel := context.WithCancel(t.Context())
		cancel()
		_ = engine.Of(m).Run(ended)
		if warned := log.Has("can take every connection", want); warned != (want != "") {
			t.Errorf("want a warning with %q, or none for \"\"; the log is %s", want, &log)
		}
	}
}
