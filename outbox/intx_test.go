//go:build full

package outbox_test

import (
	"context"
	"errors"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"golang.org/x/sync/errgroup"

	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/outbox"
)

// Callers go away at random moments around COMMIT, whose answer takes 5 ms.
func TestCallerThatGoesAwayIsToldWhetherItCommitted(t *testing.T) {
	t.Parallel()
	env := meshtest.WithPool(t, pgtest.Pool(t, meshtest.Migrate))
	proxy, pool := fixture.FarPool(t, env)
	if _, err := proxy.Toxics.AddToxicJson(strings.NewReader(`{"type": "latency", "stream": "downstream", "attributes": {"latency": 5}}`)); err != nil {
		t.Fatal(err)
	}
	const requests = 100
	random := rand.New(rand.NewPCG(1, 2))
	var committed atomic.Int64
	var callers errgroup.Group
	callers.SetLimit(4)
	for range requests {
		after := time.Duration(random.Int64N(int64(10 * time.Millisecond)))
		callers.Go(func() error {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			var id string
			err := outbox.New(pool).InTx(ctx, func(_ context.Context, tx pgx.Tx) error {
				w, err := outbox.New(nil).Write(ctx, tx, meshtest.Event("orders"))
				if err == nil {
					id = w[0].Row.ID
				}
				time.AfterFunc(after, cancel)
				return err
			})
			var there bool
			if err := env.Pool.QueryRow(t.Context(), `select exists (select from mesh.outbox where id = $1)`, id).Scan(&there); err != nil {
				return err
			}
			if there != (err == nil) {
				t.Errorf("it committed: %v; its caller was told %v", there, err)
			}
			if there {
				committed.Add(1)
			}
			return nil
		})
	}
	if err := callers.Wait(); err != nil {
		t.Fatal(err)
	}
	if committed.Load() == 0 {
		t.Error("none committed")
	}
}

func TestTransactionWhoseContextEndedBeforeCommitIsRolledBack(t *testing.T) {
	t.Parallel()
	env := meshtest.WithPool(t, pgtest.Pool(t, meshtest.Migrate))
	ctx, cancel := context.WithCancel(t.Context())
	err := outbox.New(env.Pool).InTx(ctx, func(_ context.Context, tx pgx.Tx) error {
		_, err := outbox.New(nil).Write(ctx, tx, meshtest.Event("orders"))
		cancel()
		return err
	})
	if !errors.Is(err, context.Canceled) {
		t.Errorf("its caller was told %v", err)
	}
	if n := env.Count(outbox.StatusPending); n != 0 {
		t.Errorf("%d events were committed", n)
	}
}
