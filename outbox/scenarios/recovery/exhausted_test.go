//go:build full

package recovery

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/operator"
	repair "jetmesh/internal/operator/recovery"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// The function of one event has committed unknown to its row, and that of the other waits for a retry.
func TestOnExhaustedOutlastsAWipedStore(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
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

func TestRepairBringsBackWhatOnExhaustedDid(t *testing.T) {
	meshtest.Jobs(t)
	withTwoServices(t, func(s *twoServices) {
		s.shop.Relay(outbox.RelayConfig{})
		var calls atomic.Int64
		handler := outbox.Handle(outbox.New(s.billing.Pool), charged, func(context.Context, pgx.Tx, mesh.Delivery[int]) error {
			calls.Add(1)
			return mesh.Permanent(errors.New("no such card"))
		})
		sub := outbox.OnExhausted(handler, func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[[]byte], cause error) error {
			_, err := tx.Exec(ctx, `insert into entry (n) select $1::text::int where $2 = 'no such card'`, string(d.Data), cause.Error())
			return err
		})
		exhausted := func() bool {
			return scan[int](s.t, s.shop, `select count(*) from mesh.outbox where status = 'failed' and next_retry_at is null and error_message = 'no such card'`) == s.written
		}
		exhaust := func() {
			s.write(s.shop, 1)
			meshtest.Await(s.t, "the exhaustion", exhausted)
			time.Sleep(3 * time.Second)
		}
		stop := s.start(sub)
		exhaust()
		s.backUp()
		exhaust()
		stop()
		s.restore()
		s.recover(repair.Options{})
		s.start(sub)
		if got := s.awaitEnd(); got.State != repair.Repaired {
			s.t.Fatalf("got %+v, want a complete repair", got)
		}
		meshtest.Await(s.t, "the exhaustions", exhausted)
		if got := scan[string](s.t, s.billing, `select string_agg(n::text, ' ' order by n) from entry`); got != "1 2" || calls.Load() != 2 {
			s.t.Errorf("the entries are %q, after %d calls of the handler", got, calls.Load())
		}
	})
}

//test:slow
func TestRelayBringsBackWhatOnExhaustedDidInItsOwnDatabase(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t) // an ordered subscriber would wait for `jetmesh recover`
	r := fixture.NewRestorable(t)
	handler := outbox.Handle(outbox.New(r.Pool), mesh.RawRoute("orders", mesh.AnyType), func(context.Context, pgx.Tx, mesh.Delivery[[]byte]) error {
		return mesh.Permanent(errors.New("no such address"))
	})
	sub := outbox.OnExhausted(handler, func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[[]byte], _ error) error {
		return fixture.Effect(ctx, tx, d)
	})
	ids := r.PublishAndStop(sub)
	exhaustAll := func() {
		_, stopRelay := r.Relay(outbox.RelayConfig{})
		_, stop := r.Handle(sub)
		meshtest.Await(t, "the exhaustions", func() bool {
			return scan[int](t, r.Env, `select count(*) from mesh.outbox where status = 'failed' and next_retry_at is null`) == len(ids)
		})
		stop()
		stopRelay()
		r.RequireEffects(ids)
	}
	r.BackUp()
	exhaustAll()
	r.Restore()
	exhaustAll()
}

func TestKeyOfALostEventThatRanOnExhaustedIsAClash(t *testing.T) {
	for _, batches := range []bool{false, true} {
		t.Run(fmt.Sprint("batches=", batches), func(t *testing.T) {
			withTwoServices(t, func(s *twoServices) {
				s.shop.Relay(outbox.RelayConfig{})
				box := outbox.New(s.billing.Pool)
				check := func(amount int) error {
					if amount == 30 || amount == 40 {
						return mesh.Permanent(errors.New("no such card"))
					}
					return nil
				}
				sub := outbox.Handle(box, charged, func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[int]) error {
					if err := check(d.Data); err != nil {
						return err
					}
					return enter(ctx, tx, d)
				})
				if batches {
					sub = outbox.HandleBatch(box, charged, func(ctx context.Context, tx pgx.Tx, b mesh.Batch[int]) error {
						for _, d := range b {
							if err := check(d.Data); err != nil {
								d.Fail(err)
							}
						}
						return enterAll(ctx, tx, b)
					})
				}
				s.start(outbox.OnExhausted(sub, func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[[]byte], _ error) error {
					_, err := tx.Exec(ctx, `insert into entry (n) values ($1::text::int)`, string(d.Data))
					return err
				}))
				s.loseOrders()
				s.place(3, 31)
				s.place(4, 40) // a client's retry
				s.expectAmounts(10, 20, 30, 40)
				op := s.shopOperator()
				clashes := s.clashes(op)
				if len(clashes) != 1 || clashes[0].Key != "order-placed:3" || clashes[0].LostEventID == "" {
					s.t.Fatalf("got the clashes %+v, want that of order 3", clashes)
				}
				if got := scan[string](s.t, s.shop, `select error_code from mesh.outbox where aggregate_id = '4'`); got != "exhausted_before" {
					s.t.Errorf("the retry has the code %s", got)
				}
				_, err := op.Replay(s.t.Context(), clashes[0].EventID, operator.Action{})
				requireNoError(s.t, err)
				s.expectAmounts(10, 20, 30, 31, 40)

				// Only the inbox still knows that the clash has run.
				records, err := op.Mesh.JetStream().Stream(s.t.Context(), "KV_"+op.Mesh.Names.FailuresBucket())
				requireNoError(s.t, err)
				requireNoError(s.t, records.Purge(s.t.Context()))
				_, err = op.Refill(s.t.Context(), "billing", "billing", time.Now().Add(-time.Hour), time.Now(), operator.RefillOptions{})
				requireNoError(s.t, err)
				s.expectAmounts(10, 20, 30, 31, 40)
				if open := s.clashes(op); len(open) > 0 {
					s.t.Errorf("these are open after the run and a resend: %+v", open)
				}
			})
		})
	}
}
