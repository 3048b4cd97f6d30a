//go:build full

package saga_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/rs/zerolog"

	"jetmesh/internal/lab/testkit/logtest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/saga"
)

type (
	till    struct{ saga.AggregateRoot }
	payment struct{ Cents int }
)

// refunding returns an action whose undo is refund.
func refunding(refund func() error) saga.Actions {
	return saga.Actions{saga.Action[*till, payment, bool]{
		Code: "pay", Retry: saga.Retry{Tries: 1},
		Forward:    func(context.Context, saga.Key, *till, payment) (bool, error) { return true, nil },
		Compensate: func(context.Context, saga.Key, payment, *bool) error { return refund() },
	}}
}

// payInVain runs a saga that ends in a conflict, and whose undo fails.
func payInVain(ctx context.Context, x *saga.Executor) error {
	return saga.Execute(ctx, x, saga.Work[*till]{
		Name: "pay", ID: "1", Request: "ada", Aggregate: new(till),
		Logic: func(_ context.Context, a *till) error { a.Require(payment{900}); return nil },
		Save:  func(context.Context, pgx.Tx, *till) error { return saga.ErrConflict },
	})
}

func TestReplayWarnsOfASagaOlderThanTheBarriersRetention(t *testing.T) {
	t.Parallel()
	const day = 24 * time.Hour
	pool := pgtest.Pool(t, meshtest.Migrate)
	w, operator := &world{t: t, pool: pool}, saga.Operator{DB: pool}
	for _, c := range []struct {
		retention, age time.Duration
		want           string
	}{{0, 27 * day, ""}, {0, 29 * day, "28 days"}, {4 * day, 3 * day, ""}, {4 * day, 5 * day, "4 days"}, {-1, 29 * day, "28 days"}} {
		w.exec(`truncate mesh.saga, mesh.saga_step`)
		x, err := saga.New(saga.Config{
			Pool: pool, Logger: zerolog.Nop(), Relay: saga.RelayConfig{BarrierRetention: c.retention},
			Actions: refunding(func() error { return errors.New("closed") }),
		})
		if err != nil {
			t.Fatal(err)
		}
		left, ok := errors.AsType[*saga.CompensationError](payInVain(t.Context(), x))
		if !ok || w.toTheEnd(x.Relay()).Dead != 1 {
			t.Fatal("the saga is not dead")
		}
		if err := payInVain(t.Context(), x); !errors.Is(err, saga.ErrConflict) {
			t.Errorf("a repeat got %v, want the stored conflict", err)
		}
		w.exec(`update mesh.saga set created_at = now() - $1::interval`, c.age)

		before, err := operator.Get(t.Context(), left.Saga)
		if err != nil {
			t.Fatal(err)
		}
		var log logtest.Log
		after, err := operator.Replay(zerolog.New(&log).WithContext(t.Context()), left.Saga, saga.Decision{})
		if err != nil || after.Outcome != saga.OutcomeAborting {
			t.Fatalf("got %+v, %v; want a replay", after, err)
		}
		warns := c.want != ""
		for _, got := range []string{before.ReplayWarning, after.ReplayWarning} {
			if (got != "") != warns || !strings.Contains(got, c.want) {
				t.Errorf("%+v: the warning is %q", c, got)
			}
		}
		if log.Has("too-old-to-undo") != warns {
			t.Errorf("%+v: the log is %q", c, &log)
		}
	}
}
