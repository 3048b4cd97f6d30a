//go:build full

package recovery

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga"
	"jetmesh/saga/command"
)

// execute runs an executor whose handler writes a mail for each command.
func (f followUps) execute() command.Commands {
	m := f.billing.NewMesh()
	x := command.NewExecutor(m, command.ExecutorConfig{})
	x.Handle(command.On("bank", "refund", func(ctx context.Context, d command.Delivery[string]) error {
		return f.box.InTx(ctx, func(ctx context.Context, tx pgx.Tx) error { return f.write(ctx, tx, mail(d.Data, d.AggregateID)) })
	}))
	ctx, stop := context.WithCancel(f.t.Context())
	done := make(chan error)
	go func() { done <- x.Run(ctx) }()
	f.t.Cleanup(func() {
		stop()
		requireNoError(f.t, <-done)
	})
	return command.Commands{Mesh: m}
}

func refundOf(key, text, order string) command.Command {
	return command.Command{
		Consumer: "bank", Type: "refund", AggregateType: "order", AggregateID: order, IdempotencyKey: key + ":" + order, Payload: []byte(`"` + text + `"`),
	}
}

func TestCommandsOfAClashArrive(t *testing.T) {
	withFollowUps(t, func(f followUps) {
		commands := f.execute()
		f.start(f.mailer(), f.onOrder(func(ctx context.Context, tx pgx.Tx, order string) error {
			_, written := command.Write(ctx, f.box, tx, refundOf("write", "written", order))
			_, enqueued := commands.Enqueue(ctx, refundOf("enqueue", "enqueued", order))
			return errors.Join(written, enqueued)
		}))
		f.reuseNumber()
		f.expectArrivals("enqueued 1", "enqueued 1", "written 1", "written 1")
	})
}

//test:slow
func TestCommandUnderAPurgedKeyIsAClashThatAReplayRuns(t *testing.T) {
	withFollowUps(t, func(f followUps) {
		f.execute()
		f.start(f.mailer())
		write := func(box outbox.Client[pgx.Tx], text string) {
			f.purge()
			requireNoError(f.t, box.InTx(f.t.Context(), func(ctx context.Context, tx pgx.Tx) error {
				_, err := command.Write(ctx, box, tx, refundOf("refund", text, "1"))
				return err
			}))
			time.Sleep(2 * time.Minute)
		}
		shop := outbox.New(f.shop.Pool)
		write(shop, "first")
		write(shop, "first")
		write(f.box, "from another outbox")
		f.runClashes(0)
		write(shop, "second")
		f.runClashes(1)
		f.expectArrivals("first 1", "second 1")
		if n := f.shop.Count(outbox.StatusDispatched); n != 1 {
			f.t.Errorf("%d events are dispatched, want the replayed one", n)
		}
	})
}

type sale struct{ saga.AggregateRoot }

func TestSagaOfAClashRuns(t *testing.T) {
	withFollowUps(t, func(f followUps) {
		var charges atomic.Int32
		type payment struct{ Order string }
		x, err := saga.New(saga.Config{Pool: f.billing.Pool, Service: "billing", Actions: saga.Actions{saga.Action[*sale, payment, int32]{
			Code:       "charge",
			Forward:    func(context.Context, saga.Key, *sale, payment) (int32, error) { return charges.Add(1), nil },
			Compensate: func(context.Context, saga.Key, payment, *int32) error { return nil },
		}}})
		requireNoError(f.t, err)
		checkout := mesh.Route[string]{Consumer: "checkout", Type: "checkout", AggregateType: "order"}
		f.start(f.mailer(), f.onOrder(func(ctx context.Context, tx pgx.Tx, order string) error {
			return f.write(ctx, tx, checkout.New(order, order), checkout.New(order, order))
		}), mesh.Handle(checkout, func(ctx context.Context, d mesh.Delivery[string]) error {
			s := new(sale)
			s.Require(payment{d.Data})
			s.Raise(mail("charged", d.Data))
			return saga.Execute(ctx, x, saga.Work[*sale]{
				Name: "checkout", ID: d.Data, Request: d.Data, Aggregate: s, Save: func(context.Context, pgx.Tx, *sale) error { return nil },
			})
		}))
		f.reuseNumber()
		f.expectArrivals("charged 1", "charged 1")
		if n := charges.Load(); n != 2 {
			f.t.Errorf("%d charges, want one for each order", n)
		}
	})
}
