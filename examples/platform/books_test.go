//go:build full

package platform_test

import (
	"context"
	"testing"

	"jetmesh/examples/platform"
	"jetmesh/examples/platform/books"
	"jetmesh/examples/platform/money"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestBooksFollowAPublishedEventFromTheLogToItsHandler(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	env.Pool = pgtest.Pool(t, prepare)
	a := &app{t: t, Platform: platform.New(env.Pool), Env: env}
	books.Keep(a.Platform)
	_, err := a.Pool.Exec(t.Context(), books.Tables)
	a.must(err)
	_, _, err = money.Move(t.Context(), a.Pool, money.Movement{IdempotencyKey: "K-1", UserID: "ada", AssetCode: "EUR", AmountDelta: 1})
	a.must(err)
	check := func(when string, want books.Line) {
		t.Helper()
		want.Consumer = "money-balance-ledger"
		want.Written = 1
		if r, err := books.Check(t.Context(), a.Pool); err != nil || r.Err() != nil || len(r.Lines) != 1 || r.Lines[0] != want {
			t.Errorf("%s: got %+v, %v; want only the line %+v", when, r, err, want)
		}
	}
	check("before a relay runs", books.Line{Waiting: 1})

	env.Relay(outbox.RelayConfig{})
	m, err := mesh.New(env.NC, mesh.Config{Logger: env.Log})
	a.must(err)
	env.Run("platform", func(ctx context.Context) error { return a.Platform.Run(ctx, m, platform.Settings{}) })
	a.settled("")
	check("after the handler", books.Line{Handled: 1})
}
