//go:build full

package saga_test

import (
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"jetmesh/internal/lab/testkit/faketime"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/saga"
)

func TestRefundOutlastsANight(t *testing.T) {
	t.Parallel()
	faketime.Run(t, meshtest.Migrate, func(t *testing.T) {
		opens := time.Now().Add(8 * time.Hour)
		var refunded atomic.Bool
		x, err := saga.New(saga.Config{
			Pool: faketime.Pool(t), Logger: zerolog.Nop(),
			Actions: refunding(func() error {
				if time.Now().Before(opens) {
					return errors.New("503")
				}
				refunded.Store(true)
				return nil
			}),
		})
		if err != nil {
			t.Fatal(err)
		}
		if payInVain(t.Context(), x) == nil || refunded.Load() {
			t.Fatal("want a failure that leaves a charge")
		}
		for time.Since(opens) < 12*time.Minute { // the longest backoff, and a poll
			time.Sleep(time.Minute)
			if _, err := x.Relay().RunOnce(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		if !refunded.Load() {
			t.Error("the card is still charged")
		}
	})
}

func TestRetryForEndsAsItShould(t *testing.T) {
	t.Parallel()
	w := &world{t: t, pool: pgtest.Pool(t, meshtest.Migrate)}
	closed := errors.New("closed")
	// Each claim counts a pass, so a crash leaves the count raised and the step begun.
	const crash = `with begun as (update mesh.saga_step set state = 'COMPENSATING') update mesh.saga set attempts = attempts + $1`
	for _, c := range []struct {
		name, sql string
		arg       any
		failure   error
		dead      bool
	}{
		{"outage", "", nil, closed, false},
		{"permanent", "", nil, mesh.Permanent(closed), true},
		{"too old", `update mesh.saga set created_at = now() - $1::interval`, 25 * time.Hour, closed, true},
		{"a few crashes", crash, 3, closed, false},
		{"crash loop", crash, 4, closed, true},
	} {
		w.exec(`truncate mesh.saga, mesh.saga_step`)
		failure := closed
		x, err := saga.New(saga.Config{
			Pool: w.pool, Logger: zerolog.Nop(), Relay: saga.RelayConfig{Concurrency: 1},
			Actions: refunding(func() error { return failure }),
		})
		if err != nil {
			t.Fatal(err)
		}
		dies := func() (dead bool) {
			for range saga.MaxPasses + 1 {
				w.expire()
				stats, err := x.Relay().RunOnce(t.Context())
				if err != nil {
					t.Fatal(err)
				}
				dead = dead || stats.Dead > 0
			}
			return dead
		}
		if payInVain(t.Context(), x) == nil || dies() {
			t.Fatalf("%s: want a saga that is still being undone", c.name)
		}
		failure = c.failure
		if c.sql != "" {
			w.exec(c.sql, c.arg)
		}
		if got := dies(); got != c.dead {
			t.Errorf("%s: dead is %t, want %t", c.name, got, c.dead)
		}
		if err := payInVain(t.Context(), x); !errors.Is(err, saga.ErrConflict) {
			t.Errorf("%s: a repeat got %v, want the stored conflict", c.name, err)
		}
	}
}
