//go:build full

package recovery

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"jetmesh/internal/engine/travel"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/operator"
	repair "jetmesh/internal/operator/recovery"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga/command"
	"jetmesh/saga/flow"
)

// placeFor writes a tenant's order under a key that lacks the tenant.
func (f followUps) placeFor(shop *meshtest.Env, tenant string, order, amount int) {
	exec(f.t, shop, `select mesh.write('billing', 'order.placed', 'order', $1::int::text, to_jsonb($2::int),
		idempotency_key => 'order-placed:' || $1, headers => jsonb_build_object('tenant', $3::text))`, order, amount, tenant)
}

// loseAcmesOrder lets the shop lose order 1, which billing has handled.
func (f followUps) loseAcmesOrder() {
	time.Sleep(3 * time.Second)
	backup := takeSnapshot(f.t, f.shop, outboxTables...)
	f.placeFor(f.shop, "acme", 1, 10)
	time.Sleep(10 * time.Second)
	backup.putBack()
	time.Sleep(10 * time.Second)
}

// invoice writes an event in Go, one in SQL, which has no tenant, and a command.
func (f followUps) invoice(ctx context.Context, tx pgx.Tx, order string) error {
	_, inSQL := tx.Exec(ctx, `select mesh.write('mailer', 'mail', 'order', $1, '"sql"', idempotency_key => 'sql:' || $1)`, order)
	_, cashback := command.Write(ctx, f.box, tx, refundOf("cashback", "cashback", order))
	return errors.Join(inSQL, cashback, f.write(ctx, tx, mail("invoice", order)))
}

//test:slow
func TestLostKeyOfAnotherTenantRunsByItself(t *testing.T) {
	withFollowUps(t, func(f followUps) {
		commands := f.execute()
		var runs atomic.Int32
		f.start(f.mailer(), f.onOrder(func(ctx context.Context, tx pgx.Tx, order string) error {
			_, err := commands.Enqueue(ctx, refundOf("enqueue", "enqueued", order))
			if runs.Add(1) == 2 {
				return errors.New("the retry must not enqueue another command")
			}
			return errors.Join(err, f.invoice(ctx, tx, order))
		}))
		f.loseAcmesOrder()
		v, err := repair.FindVanished(f.t.Context(), f.shopOperator(), time.Time{})
		if err != nil || len(v.Events) != 1 || v.Events[0].Tenant != "acme" {
			f.t.Errorf("got the vanished events %+v, want acme's; error: %v", v.Events, err)
		}
		f.placeFor(f.shop, "bolt", 1, 11)
		time.Sleep(time.Minute)
		f.expectLog("1", "has a suffix")
		f.purge()
		f.placeFor(f.shop, "bolt", 1, 11) // a client's retry
		f.runClashes(0)
		f.expectAmounts(10, 11)
		f.expectArrivals("cashback 1", "cashback 1", "enqueued 1", "enqueued 1", "invoice 1", "invoice 1", "sql 1", "sql 1")
	})
}

func TestLostKeyOfAnotherTenantLeavesTheKeysOfItsBatchAlone(t *testing.T) {
	withFollowUps(t, func(f followUps) {
		f.execute()
		billing := outbox.HandleBatch(f.box, charged, func(ctx context.Context, tx pgx.Tx, b mesh.Batch[int]) (err error) {
			for _, d := range b {
				err = errors.Join(err, f.invoice(d.Context(), tx, d.AggregateID), f.write(ctx, tx, mail("batch", d.AggregateID)))
			}
			return err
		})
		billing.BatchWait = time.Second
		f.start(f.mailer(), billing)
		f.loseAcmesOrder()
		f.placeFor(f.shop, "bolt", 1, 11)
		f.placeFor(f.shop, "bolt", 2, 20)
		f.runClashes(0)
		f.expectArrivals("batch 1", "batch 1", "batch 2", "cashback 1", "cashback 1", "cashback 2", "invoice 1", "invoice 1", "invoice 2", "sql 1", "sql 1", "sql 2")
		if n := scan[int](f.t, f.billing, `select count(*) from mesh.outbox where aggregate_id = '2' and headers ? 'jetmesh-clash'`); n > 0 {
			f.t.Errorf("%d events of the other order have a suffix", n)
		}
	})
}

func TestLostKeyOfAnotherAggregateRunsByItself(t *testing.T) {
	withFollowUps(t, func(f followUps) {
		f.start(f.mailer(), f.onOrder(func(ctx context.Context, tx pgx.Tx, _ string) error { return f.write(ctx, tx, mail("invoice", "1")) }))
		for _, customer := range []string{"ada", "bob"} {
			f.purge()
			exec(f.t, f.shop, `select mesh.write('billing', 'order.placed', 'customer', $1, '10', idempotency_key => 'order-placed:1')`, customer)
			time.Sleep(10 * time.Second)
		}
		f.expectArrivals("invoice 1", "invoice 1")
	})
}

// A handler that runs again after a failover may make another id for what it creates.
func TestKeyWithTheSameCauseIsARepeatWhateverItsAggregate(t *testing.T) {
	withFollowUps(t, func(f followUps) {
		f.start(f.mailer(), f.onOrder(func(ctx context.Context, tx pgx.Tx, order string) error {
			return f.write(ctx, tx, mail("invoice", order))
		}))
		first, second := uuid.NewString(), uuid.NewString()
		for order, c := range []struct {
			outbox        *meshtest.Env
			cause, tenant string
		}{{f.shop, first, "acme"}, {f.shop, first, "acme"}, {f.shop, second, "acme"}, {f.shop, first, "bolt"}, {f.billing, first, "acme"}} {
			f.purge()
			exec(f.t, c.outbox, `select mesh.write('billing', 'order.placed', 'order', $1::int::text, to_jsonb($1::int), idempotency_key => 'order-of-cart:1',
				tracestate => 'jetmesh=' || $2, headers => jsonb_build_object('tenant', $3::text))`, order, c.cause, c.tenant)
			time.Sleep(10 * time.Second)
		}
		f.expectArrivals("invoice 0", "invoice 2", "invoice 3", "invoice 4")
	})
}

func TestRefillForgetsTheNoteThatARepeatWithAnotherAggregateMeets(t *testing.T) {
	withFollowUps(t, func(f followUps) {
		f.start(f.mailer(), f.onOrder(func(ctx context.Context, tx pgx.Tx, order string) error {
			return f.write(ctx, tx, mail("invoice", order))
		}))
		cause := uuid.NewString()
		for order := range 2 {
			f.purge()
			exec(f.t, f.shop, `select mesh.write('billing', 'order.placed', 'order', $1::int::text, to_jsonb($1::int), idempotency_key => 'order-of-cart:1',
				tracestate => 'jetmesh=' || $2)`, order, cause)
			time.Sleep(10 * time.Second)
		}
		f.expectArrivals("invoice 0")
		options := operator.RefillOptions{ForgetNotes: true, Inbox: operator.Database{DB: f.billing.Pool}}
		_, err := f.shopOperator().Refill(f.t.Context(), "billing", "billing", time.Now().Add(-time.Hour), time.Now().Add(time.Hour), options)
		requireNoError(f.t, err)
		time.Sleep(10 * time.Second)
		f.expectArrivals("invoice 0", "invoice 1")
	})
}

func TestEqualEventOfAnotherTenantHidesNoVanishedEvent(t *testing.T) {
	withFollowUps(t, func(f followUps) {
		f.start(f.onOrder(func(context.Context, pgx.Tx, string) error { return nil }))
		f.loseAcmesOrder()
		f.placeFor(f.shop, "bolt", 1, 10)
		time.Sleep(10 * time.Second)
		v, err := repair.FindVanished(f.t.Context(), f.shopOperator(), time.Time{})
		if err != nil || v.KeysReused != 1 || v.WrittenAgain != 0 {
			f.t.Errorf("got %+v, want acme's event with a reused key; error: %v", v, err)
		}
	})
}

func TestKeysOfTwoOutboxesGetNoSuffix(t *testing.T) {
	withFollowUps(t, func(f followUps) {
		f.start(f.mailer(), f.onOrder(func(ctx context.Context, tx pgx.Tx, _ string) error {
			shared := mail("shared", "0")
			shared.Headers = map[string]string{"tenant": ""}
			return f.write(ctx, tx, shared)
		}))
		f.placeFor(f.shop, "acme", 1, 10)
		f.expectAmounts(10)
		f.placeFor(f.billing, "bolt", 1, 11)
		f.expectAmounts(10, 11)
		f.expectArrivals("shared 0")
	})
}

// Without an inbox nothing proves that the key was lost, so an operator decides.
func TestFollowUpUnderAnotherTenantsKeyIsAClash(t *testing.T) {
	inSQL := func(call string) func(followUps, context.Context, pgx.Tx) error {
		return func(_ followUps, ctx context.Context, tx pgx.Tx) error {
			_, err := tx.Exec(ctx, fmt.Sprintf(`select %s 'mailer', 'mail', 'order', '1', '"invoice"', idempotency_key => 'invoice:1',
				headers => jsonb_build_object('tenant', $1::text))`, call), travel.Tenant(ctx))
			return err
		}
	}
	for name, write := range map[string]func(followUps, context.Context, pgx.Tx) error{
		"event": func(f followUps, ctx context.Context, tx pgx.Tx) error { return f.write(ctx, tx, mail("invoice", "1")) },
		"command": func(f followUps, ctx context.Context, tx pgx.Tx) error {
			_, err := command.Write(ctx, f.box, tx, refundOf("invoice", "invoice", "1"))
			return err
		},
		"SQL":             inSQL("mesh.write("),
		"schedule in SQL": inSQL("mesh.schedule(now() + '1 min',"),
	} {
		t.Run(name, func(t *testing.T) {
			withFollowUps(t, func(f followUps) {
				f.execute()
				f.start(f.mailer(), mesh.Handle(charged, func(ctx context.Context, _ mesh.Delivery[int]) error {
					return f.box.InTx(ctx, func(ctx context.Context, tx pgx.Tx) error { return write(f, ctx, tx) })
				}))
				f.loseAcmesOrder()
				f.placeFor(f.shop, "bolt", 1, 11)
				f.runClashes(1)
				time.Sleep(time.Minute)
				f.runClashes(0)
				f.expectArrivals("invoice 1", "invoice 1")
			})
		})
	}
}

// A replay with a suffix would repeat what the handler has committed.
func TestTakenKeyWithoutALossIsNoClash(t *testing.T) {
	withFollowUps(t, func(f followUps) {
		f.start(f.mailer(), mesh.Handle(charged, func(ctx context.Context, _ mesh.Delivery[int]) error {
			return f.box.InTx(ctx, func(ctx context.Context, tx pgx.Tx) error { return f.write(ctx, tx, mail("invoice", "1")) })
		}))
		f.placeFor(f.shop, "acme", 1, 10)
		time.Sleep(5 * time.Second)
		f.placeFor(f.shop, "bolt", 2, 11)
		f.runClashes(0)
		if code := scan[string](f.t, f.shop, `select error_code from mesh.outbox where aggregate_id = '2'`); code != mesh.CodeError {
			f.t.Errorf("got the code %q, want an ordinary failure", code)
		}
	})
}

func TestCommandUnderALostKeyOfAnotherTenantIsAClash(t *testing.T) {
	withFollowUps(t, func(f followUps) {
		f.execute()
		f.start(f.mailer())
		shop := outbox.New(f.shop.Pool)
		for _, tenant := range []string{"acme", "bolt"} {
			f.purge()
			requireNoError(f.t, shop.InTx(mesh.WithHeader(f.t.Context(), "tenant", tenant), func(ctx context.Context, tx pgx.Tx) error {
				_, err := command.Write(ctx, shop, tx, refundOf("refund", "refunded", "1"))
				return err
			}))
			time.Sleep(10 * time.Second)
		}
		f.runClashes(1)
		f.expectArrivals("refunded 1", "refunded 1")
	})
}

func TestFlowOfALostIDWaitsForTheEndOfAnotherTenantsFlow(t *testing.T) {
	for _, transactional := range []bool{true, false} {
		t.Run(fmt.Sprint("transactional ", transactional), func(t *testing.T) {
			withFollowUps(t, func(f followUps) {
				pack := flow.Request[string, flow.None]{Consumer: "depot", Type: "pack"}
				runner := flow.New(f.box, flow.Definition[string]{Name: "order", AggregateType: "order", Steps: []flow.Step[string]{
					flow.Ask(pack, func(order string) string { return order }),
				}})
				start := func(ctx context.Context, tx pgx.Tx, order string) error { return runner.Start(ctx, tx, order, order) }
				billing := f.onOrder(start)
				if !transactional {
					billing = mesh.Handle(charged, func(ctx context.Context, d mesh.Delivery[int]) error {
						return f.box.InTx(ctx, func(ctx context.Context, tx pgx.Tx) error { return start(ctx, tx, d.AggregateID) })
					})
				}
				f.start(runner.Subscription(), billing)
				f.loseAcmesOrder()
				f.placeFor(f.shop, "bolt", 1, 11)
				f.runClashes(1) // too early

				f.start(flow.Handle(f.box, pack, func(ctx context.Context, tx pgx.Tx, _ mesh.Delivery[string]) (flow.None, error) {
					return flow.None{}, book(ctx, tx, travel.Tenant(ctx))
				}))
				time.Sleep(time.Minute)
				f.runClashes(1)
				f.purge()
				if transactional {
					f.placeFor(f.shop, "bolt", 1, 11) // a client's retry
				}
				f.runClashes(0)
				f.expectArrivals("acme", "bolt")
			})
		})
	}
}

//test:slow
func TestScheduleOfALostIDIsAClashUntilAnotherTenantsIsRemoved(t *testing.T) {
	withFollowUps(t, func(f followUps) {
		f.start(f.onOrder(func(ctx context.Context, tx pgx.Tx, order string) error {
			return f.box.SetRecurring(ctx, tx, outbox.Recurring{Name: "bill:" + order, Cron: "0 6 28 2 *", Event: mailed.New(order, "bill")})
		}))
		f.loseAcmesOrder()
		f.placeFor(f.shop, "bolt", 1, 11)
		f.runClashes(1)
		f.expectAmounts(10)
		requireNoError(f.t, f.box.InTx(f.t.Context(), func(ctx context.Context, tx pgx.Tx) error {
			_, err := f.box.RemoveRecurring(ctx, tx, "bill:1")
			return err
		}))
		time.Sleep(5 * time.Minute)
		f.expectAmounts(10, 11)
	})
}
