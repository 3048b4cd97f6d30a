package meshtest

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/rs/zerolog"

	"jetmesh/internal/obs/advice"
	"jetmesh/mesh"
	"jetmesh/saga"
)

// A Shop is a sample service with two-step sagas that always fail. Their compensations fail too, until Mend is called.
// It makes dead sagas for the tests of operators' tools, so it has no RetryFor, and undoes nothing outside of Pass.
type Shop struct {
	e      *Env
	x      *saga.Executor
	mended atomic.Bool
}

type (
	sale    struct{ saga.AggregateRoot }
	reserve struct{ Count int }
	charge  struct{ Cents int }
)

var errClosed = errors.New("the register is closed")

// Shop returns a Shop that uses the Env's database.
func (e *Env) Shop() *Shop {
	e.tb.Helper()
	s := &Shop{e: e}
	e.tb.Cleanup((&advice.Test{Log: e.Log}).Watch(e.Pool)) // as a test kit does, which keeps the executor from standing in for a relay
	reg := new(saga.Registry)
	saga.MustRegister(reg, saga.Action[*sale, reserve, int]{
		Code:       "reserve-stock",
		Forward:    func(context.Context, saga.Key, *sale, reserve) (int, error) { return 1, nil },
		Compensate: func(context.Context, saga.Key, reserve, *int) error { return s.undo() },
		Retry:      saga.Retry{Tries: 1},
	})
	saga.MustRegister(reg, saga.Action[*sale, charge, int]{
		Code:       "charge-card",
		Forward:    func(context.Context, saga.Key, *sale, charge) (int, error) { return 0, errClosed },
		Compensate: func(context.Context, saga.Key, charge, *int) error { return s.undo() },
		Retry:      saga.Retry{Tries: 1},
	})
	var err error
	// Use one worker: two could each leave a due saga to the other, and end the pass early.
	relay := saga.RelayConfig{Concurrency: 1, Backoff: time.Nanosecond, MaxBackoff: time.Nanosecond, RetryFor: mesh.Off}
	if s.x, err = saga.New(saga.Config{Pool: e.Pool, Registry: reg, Relay: relay, Logger: zerolog.Nop()}); err != nil {
		e.tb.Fatal(err)
	}
	return s
}

// Collector returns the Prometheus collector of the shop's executor and relay.
func (s *Shop) Collector() prometheus.Collector { return s.x.Collector() }

func (s *Shop) undo() error {
	if s.mended.Load() {
		return nil
	}
	return errClosed
}

// Mend makes compensations succeed from now on.
func (s *Shop) Mend() { s.mended.Store(true) }

// Sell runs a saga that fails and is left for the relay to compensate, and returns its id.
func (s *Shop) Sell(ctx context.Context, name string) (id string) {
	s.e.tb.Helper()
	err := saga.Execute(ctx, s.x, saga.Work[*sale]{
		Name: name, Aggregate: &sale{},
		Logic: func(_ context.Context, a *sale) error { a.Require(reserve{2}, charge{900}); return nil },
		Save:  func(context.Context, pgx.Tx, *sale) error { return nil },
	})
	left := (*saga.CompensationError)(nil)
	if !errors.As(err, &left) || !left.Relay {
		s.e.tb.Fatalf("a sale ended with %v", err)
	}
	return left.Saga
}

// Pass runs the relay until no saga is due.
func (s *Shop) Pass(ctx context.Context) saga.Stats {
	s.e.tb.Helper()
	stats, err := s.x.Relay().RunOnce(ctx)
	if err != nil {
		s.e.tb.Fatal(err)
	}
	return stats
}
