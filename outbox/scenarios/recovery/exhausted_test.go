//go:build full

package recovery

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/outbox/internal/testkit/fixture"
)

// The function of one event has committed unknown to its row, and that of the other waits for a retry.
func TestOnExhaustedOutlastsAWipedStore(t *testing.T) {
	t.Parallel()
	st := newStore(t)
	env := st.env
	fixture.EffectTable(t, env)
	var wiped atomic.Bool
	relayStopped := make(chan struct{})
	handler := outbox.Handle(outbox.New(env.Pool), mesh.RawRoute("orders", mesh.AnyType), func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[[]byte]) error {
		if wiped.Load() && d.IdempotencyKey == "committed" {
			return fixture.Effect(ctx, tx, d)
		}
		return mesh.Permanent(errors.New("no such address"))
	})
	sub := outbox.OnExhausted(handler, func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[[]byte], _ error) error {
		if d.IdempotencyKey == "committed" {
			<-relayStopped
		} else if !wiped.Load() {
			return mesh.RetryAfter(3*time.Second, errors.New("not yet"))
		}
		_, err := tx.Exec(ctx, `insert into effect values ($1, 'failed')`, d.ID)
		return err
	})
	_, stopRelay := env.Relay(outbox.RelayConfig{})
	_, stop := env.Handle(sub)
	written := env.Write(fixture.Keyed("committed"), fixture.Keyed("retried"))
	meshtest.Await(t, "both functions to be due", func() bool {
		committed, _ := env.Row(written[0].Row.ID)
		retried, _ := env.Row(written[1].Row.ID)
		return committed.RetryCount == 1 && retried.RetryCount > 1
	})
	stopRelay()
	close(relayStopped)
	meshtest.Await(t, "the commit", func() bool { return fixture.EffectsOf(t, env, written[0].Row.ID) == 1 })
	stop()

	st.spoil(t, st.wipe)
	wiped.Store(true)
	env.Handle(sub)
	env.Relay(outbox.RelayConfig{})
	for _, w := range written {
		meshtest.Await(t, "the event to be exhausted", func() bool {
			row, _ := env.Row(w.Row.ID)
			return row.Status == outbox.StatusFailed && row.NextRetryAt == nil
		})
		if got := fixture.Scan[string](t, env, `select string_agg(what, ' ') from effect where event = $1`, w.Row.ID); got != "failed" {
			t.Errorf("%s has the effects %q", w.Row.IdempotencyKey, got)
		}
	}
}
