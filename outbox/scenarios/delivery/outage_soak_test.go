//go:build soak

package delivery

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/outbox"
)

// writeUntil commits an event every few milliseconds until ctx ends, every tenth transaction rolls back, and
// returns how many were committed.
func writeUntil(ctx context.Context, t *testing.T, env *meshtest.Env) (committed int) {
	tick := time.NewTicker(3 * time.Millisecond)
	defer tick.Stop()
	for i := 0; ; i++ {
		select {
		case <-ctx.Done():
			return committed
		case <-tick.C:
		}
		err := outbox.New(env.Pool).InTx(context.WithoutCancel(ctx), func(_ context.Context, tx pgx.Tx) error {
			e := meshtest.Event("orders")
			e.IdempotencyKey = fmt.Sprintf("soak:%d", i)
			if _, err := outbox.New(nil).Write(ctx, tx, e); err != nil {
				return err
			}
			if i%10 == 0 {
				return errors.New("roll back")
			}
			return nil
		})
		if err == nil {
			committed++
		}
	}
}

func TestSoakTransactionHeldOpenElsewhereFor30Seconds(t *testing.T) {
	env := meshtest.New(t)
	var s fixture.Sink
	env.Relay(outbox.RelayConfig{})
	env.Handle(s.On("orders"))
	stranger := fixture.Begin(t, env.Pool)
	if _, err := stranger.Exec(t.Context(), `create table stranger (n int)`); err != nil {
		t.Fatal(err)
	}
	slow := fixture.Begin(t, env.Pool)
	held, err := outbox.New(nil).Write(t.Context(), slow, fixture.Apart("orders"))
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	committed := writeUntil(ctx, t, env)
	env.AwaitCount(outbox.StatusDispatched, committed) // while both are still open
	if err := slow.Commit(t.Context()); err != nil {
		t.Fatal(err)
	}
	env.AwaitStatus(held[0].Row.ID, outbox.StatusDispatched)
	if s.Count() != committed+1 || len(s.Twice()) > 0 {
		t.Errorf("committed %d, handled %d, twice %v", committed+1, s.Count(), s.Twice())
	}
}

func TestSoakNATSAwayForAMinute(t *testing.T) {
	env, server := fixture.OnChild(t)
	var s fixture.Sink
	env.Relay(outbox.RelayConfig{})
	env.Handle(s.On("orders"))
	ctx, cancel := context.WithTimeout(t.Context(), 90*time.Second)
	defer cancel()
	restarted := make(chan error, 1)
	go func() {
		time.Sleep(15 * time.Second) // the scenario's own times
		server.Kill()
		time.Sleep(60 * time.Second)
		restarted <- server.Restart(context.WithoutCancel(ctx))
	}()
	committed := writeUntil(ctx, t, env)
	if err := <-restarted; err != nil {
		t.Fatal(err)
	}
	env.AwaitCount(outbox.StatusDispatched, committed)
	if s.Count() != committed {
		t.Errorf("committed %d, handled %d", committed, s.Count())
	}
	t.Logf("%d events, %d of them handled twice", committed, len(s.Twice()))
}
