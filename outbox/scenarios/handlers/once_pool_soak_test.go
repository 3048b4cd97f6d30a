//go:build soak

package handlers

import (
	"context"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/internal/engine/handlerdb"
	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestSoakEventLeavesAProcessWhosePoolStaysExhausted(t *testing.T) {
	t.Parallel()
	env := fixture.WithEffects(t)
	env.Relay(outbox.RelayConfig{})
	pool := poolOf(t, env, 1)
	takeConn(t, pool)
	log, _, _ := handleLogged(env, outbox.Handle(outbox.New(pool), mesh.RawRoute("orders", mesh.AnyType), fixture.Effect))
	env.Write(meshtest.Event("orders"))
	awaitExhausted(t, log)
	env.Handle(outbox.Handle(outbox.New(env.Pool), mesh.RawRoute("orders", mesh.AnyType), fixture.Effect))
	requireFirstAttempts(t, env, 1)
}

// A silentOnce is a pool whose first connection never answers, as after a failover.
type silentOnce struct {
	*pgxpool.Pool
	met atomic.Bool
}

func (p *silentOnce) Begin(ctx context.Context) (pgx.Tx, error) {
	if handlerdb.WantsOwnTransaction(ctx) { // that of the mark
		return p.Pool.Begin(ctx)
	}
	if !p.met.Swap(true) {
		<-ctx.Done()
	}
	return p.Pool.Begin(ctx)
}

func TestSoakOrderedEventGivesUpAConnectionThatNeverAnswers(t *testing.T) {
	t.Parallel()
	env := fixture.WithEffects(t)
	env.Relay(outbox.RelayConfig{})
	sub := outbox.Handle(outbox.New(&silentOnce{Pool: env.Pool}), mesh.RawRoute("orders", mesh.AnyType), fixture.Effect)
	env.Handle(sub)
	first := env.Write(fixture.Events("orders", 3)...)[0].Row.ID
	requireFirstAttempts(t, env, 3)
	if scan[string](t, env, `select event from effect order by ctid limit 1`) != first {
		t.Error("the first event was overtaken")
	}
}
