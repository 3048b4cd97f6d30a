//go:build full

package handlers

import (
	"context"
	"database/sql"
	"net"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"

	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// A refusingProxy stands in for Postgres for its first few connections, and refuses them with an unusual code.
type refusingProxy struct {
	code       string
	afterLogin bool // it accepts the login, and refuses every request
	refusals   atomic.Int64
}

const proxyRefusals = 3

func (p *refusingProxy) pool(t *testing.T, env *meshtest.Env) *pgxpool.Pool {
	cfg := env.Pool.Config()
	cfg.MinConns, cfg.MinIdleConns = 0, 0
	cfg.ConnConfig.TLSConfig, cfg.ConnConfig.Fallbacks = nil, nil
	direct := cfg.ConnConfig.DialFunc
	cfg.ConnConfig.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
		if p.refusals.Load() >= proxyRefusals {
			return direct(ctx, network, address)
		}
		ours, theirs := net.Pipe()
		go p.serve(ours)
		return theirs, nil
	}
	pool, err := pgxpool.NewWithConfig(env.Context(), cfg)
	fixture.RequireNoError(t, err)
	t.Cleanup(pool.Close)
	return pool
}

func (p *refusingProxy) serve(conn net.Conn) {
	defer conn.Close()
	client := pgproto3.NewBackend(conn, conn)
	first, _ := client.ReceiveStartupMessage()
	if _, login := first.(*pgproto3.StartupMessage); !login {
		return
	}
	refuse := func(severity string) {
		p.refusals.Add(1)
		client.Send(&pgproto3.ErrorResponse{Severity: severity, SeverityUnlocalized: severity, Code: p.code, Message: "no server is available"})
	}
	if !p.afterLogin {
		refuse("FATAL")
		_ = client.Flush()
		return
	}
	client.Send(&pgproto3.AuthenticationOk{})
	for {
		client.Send(&pgproto3.ReadyForQuery{TxStatus: 'I'})
		if client.Flush() != nil || !awaitRequest(client) || p.refusals.Load() >= 2*proxyRefusals {
			return
		}
		refuse("ERROR")
	}
}

// awaitRequest reads up to the message after which the client waits for an answer.
func awaitRequest(client *pgproto3.Backend) bool {
	for {
		switch msg, _ := client.Receive(); msg.(type) {
		case *pgproto3.Query, *pgproto3.Sync:
			return true
		case nil, *pgproto3.Terminate:
			return false
		}
	}
}

func TestRefusalOfAProxyCostsNoAttempt(t *testing.T) {
	t.Parallel()
	env := fixture.WithEffects(t)
	proxies := map[string]*refusingProxy{}
	var subs []mesh.Subscription
	for stage, code := range map[string]string{"login": "XX000", "begin": "58000"} {
		poolOf := func(consumer string) *pgxpool.Pool {
			proxies[consumer] = &refusingProxy{code: code, afterLogin: stage == "begin"}
			return proxies[consumer].pool(t, env)
		}
		db := stdlib.OpenDBFromPool(poolOf("sql-" + stage))
		t.Cleanup(func() { db.Close() })
		subs = append(subs,
			outbox.Handle(outbox.New(poolOf("pgx-"+stage)), mesh.RawRoute("pgx-"+stage, mesh.AnyType), fixture.Effect),
			outbox.HandleBatch(outbox.New(poolOf("batch-"+stage)), mesh.Route[any]{Consumer: "batch-" + stage, Type: mesh.AnyType}, func(context.Context, pgx.Tx, mesh.Batch[any]) error { return nil }),
			outbox.Handle(outbox.NewSQL(db), mesh.RawRoute("sql-"+stage, mesh.AnyType), func(context.Context, *sql.Tx, mesh.Delivery[[]byte]) error { return nil }),
		)
	}
	m, _ := env.Handle(subs...)
	fixture.RequireNoError(t, engine.Of(m).WaitStarted(env.Context()))
	env.Relay(outbox.RelayConfig{})
	for consumer := range proxies {
		env.Write(meshtest.Event(consumer))
	}
	env.AwaitCount(outbox.StatusDispatched, len(proxies))
	if got := scan[string](t, env, `select coalesce(string_agg(consumer, ' '), '') from mesh.outbox where retry_count > 0`); got != "" {
		t.Errorf("the events of %s have spent attempts", got)
	}
	for consumer, p := range proxies {
		if p.refusals.Load() < proxyRefusals {
			t.Errorf("the proxy of %s was bypassed", consumer)
		}
	}
}

func TestNoteThatIsRefusedForItsEventCostsAnAttempt(t *testing.T) {
	t.Parallel()
	env := fixture.WithEffects(t)
	exec(t, env, `
		create function refuse() returns trigger language plpgsql as $$ begin raise 'not this one' using errcode = 'XX000'; end $$;
		create trigger refuse before insert on mesh.inbox for each row execute function refuse()`)
	env.Handle(outbox.Handle(outbox.New(env.Pool), mesh.RawRoute("orders", mesh.AnyType), fixture.Effect))
	env.Relay(outbox.RelayConfig{})
	if row := env.AwaitStatus(env.Write(meshtest.Event("orders"))[0].Row.ID, outbox.StatusFailed); row.RetryCount == 0 {
		t.Errorf("the event has failed with %q, and spent no attempt", row.ErrorMessage)
	}
}
