//go:build full

package saga_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"jetmesh/examples/guide"
	"jetmesh/internal/testkit/faketime"
	"jetmesh/internal/testkit/meshtest"
	"jetmesh/internal/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/saga"
)

// A closingBank charges, but loses its answer, and is down until it opens.
type closingBank struct {
	opens   time.Time
	charges atomic.Int32
}

func (b *closingBank) Charge(context.Context, string, int64) (string, error) {
	b.charges.Add(1)
	return "", errors.New("504")
}

func (b *closingBank) Refund(context.Context, string) error {
	if time.Now().Before(b.opens) {
		return errors.New("503")
	}
	b.charges.Store(0)
	return nil
}

func TestRefundOfTheGuideOutlastsANight(t *testing.T) {
	t.Parallel()
	faketime.Run(t, meshtest.Migrate, func(t *testing.T) {
		bank := &closingBank{opens: time.Now().Add(8 * time.Hour)}
		x, err := guide.NewExecutor(faketime.Pool(t), bank)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := guide.Sell(t.Context(), x, "1", guide.Order{Cents: 900}); err == nil || bank.charges.Load() != 1 {
			t.Fatalf("got %v, want a failure that leaves a charge", err)
		}
		for time.Since(bank.opens) < 12*time.Minute { // the longest backoff, and a poll
			time.Sleep(time.Minute)
			if _, err := x.Relay().RunOnce(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		if bank.charges.Load() != 0 {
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
			Pool: w.pool, Durable: true, Logger: zerolog.Nop(), Relay: saga.RelayConfig{RetryFor: 24 * time.Hour, Concurrency: 1},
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
