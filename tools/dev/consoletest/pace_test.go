//go:build full

package consoletest

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

//test:slow
func TestHandlerThatTimesOutGetsNoEstimateAndNoAdviceOnThePool(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	cfg := env.Pool.Config()
	cfg.MaxConns = 4
	pool, err := pgxpool.NewWithConfig(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(pool.Close)
	sub := outbox.Handle(outbox.New(pool), mesh.RawRoute("mail", mesh.AnyType), func(ctx context.Context, _ pgx.Tx, _ mesh.Delivery[[]byte]) error {
		<-ctx.Done()
		return ctx.Err()
	})
	sub.Timeout = 2 * time.Second
	env.Relay(outbox.RelayConfig{})
	env.Write(slices.Repeat([]mesh.Event{meshtest.Event("mail")}, 300)...)
	env.Handle(sub)
	b := newTab(t, serve(t, env).base, desk)
	b.open("/subscriptions/mail")
	b.sees("Rate 0 events a minute Backlog Not catching up")
	if text := b.text(); strings.Contains(text, "Enlarge the pool") {
		t.Errorf("the pool is blamed for a handler that hangs:\n%s", text)
	}
}
