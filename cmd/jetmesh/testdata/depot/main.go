// Command depot leaves work of every kind waiting, or finishes that work. A test builds it with release 0.8 for the
// first part, and with this release for the second.
//
// Each effect is a row of the table effects, which has no key. So an effect that happens twice shows as two rows.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"log/slog"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"golang.org/x/sync/errgroup"

	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/outbox/service"
	"jetmesh/saga"
	"jetmesh/saga/command"
	"jetmesh/saga/flow"
)

var isHeld = flag.Bool("hold", false, "make the work, and let most of it wait")

var errHeld = errors.New("the work is held")

type item struct{ Name string }

var (
	placed  = mesh.Topic[item]{Type: "order.placed", AggregateType: "order", Retention: 90 * 24 * time.Hour}
	edited  = mesh.Topic[item]{Type: "order.edited", AggregateType: "order"}
	booked  = mesh.Topic[item]{Type: "entry.booked", AggregateType: "account"}
	opened  = mesh.Topic[item]{Type: "order.opened", AggregateType: "order"}
	shipped = mesh.Topic[flow.None]{Type: "order.shipped", AggregateType: "order"}
	charge  = flow.Request[item, flow.None]{Consumer: "bank", Type: "charge"}
	late    = flow.Request[item, flow.None]{Consumer: "bank", Type: "late-charge"}
	refund  = flow.Undo[item]{Consumer: "bank", Type: "refund"}
)

type depot struct {
	pool                 *pgxpool.Pool
	box                  outbox.Client[pgx.Tx]
	plain, final, asking flow.Runner[item, pgx.Tx]
	sagas                *saga.Executor
}

func main() {
	flag.Parse()
	if err := run(); err != nil {
		log.Fatal(err)
	}
}

func run() error {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	pool, err := pgxpool.New(ctx, os.Getenv("JETMESH_DATABASE_URL"))
	if err != nil {
		return err
	}
	defer pool.Close()
	d := &depot{pool: pool, box: outbox.New(pool)}
	d.defineFlows()
	if err := d.defineSagas(); err != nil {
		return err
	}

	g, ctx := errgroup.WithContext(ctx)
	for _, cfg := range []service.Config{
		{Defaults: defaults, Subscriptions: d.subscriptions(), Commands: true, Workers: []func(context.Context, *mesh.Mesh) error{d.execute}},
		{Subscriptions: []mesh.Subscription{d.ledger()}},
	} {
		cfg.DB = pool
		cfg.NATSURL = os.Getenv("JETMESH_NATS_URL")
		cfg.Slog = slog.Default()
		g.Go(func() error { return service.Run(ctx, cfg) })
	}
	g.Go(func() error { return d.sagas.Run(ctx) })
	g.Go(func() error {
		work := d.finish
		if *isHeld {
			work = d.begin
		}
		if err := work(ctx); err != nil {
			return err
		}
		fmt.Println("depot: written")
		return nil
	})
	return g.Wait()
}

func record(ctx context.Context, tx pgx.Tx, kind, name string) error {
	_, err := tx.Exec(ctx, `insert into effects (name) values ($1)`, kind+" "+name)
	return err
}

// recordApart is an effect in another system.
func (d *depot) recordApart(ctx context.Context, kind, name string) error {
	return pgx.BeginFunc(ctx, d.pool, func(tx pgx.Tx) error { return record(ctx, tx, kind, name) })
}

// handler records an effect, unless the item's name says how it waits.
func handler(kind string) func(context.Context, pgx.Tx, mesh.Delivery[item]) error {
	return func(ctx context.Context, tx pgx.Tx, e mesh.Delivery[item]) error {
		switch {
		case !*isHeld:
		case e.Data.Name == "retrying":
			return mesh.RetryAfter(3*time.Second, errHeld)
		case e.Data.Name == "postponed":
			return mesh.Postpone(3*time.Second, errHeld)
		case e.Data.Name == "exhausted":
			return mesh.Permanent(errHeld)
		}
		return record(ctx, tx, kind, e.Data.Name)
	}
}

func (d *depot) ledger() mesh.Subscription {
	s := outbox.Handle(d.box, booked.Subscriber("ledger", mesh.FromOldest), handler("ledger"))
	s.MaxAttempts = 1000
	return inOrder(s)
}

func (d *depot) subscriptions() []mesh.Subscription {
	return []mesh.Subscription{
		outbox.Handle(d.box, placed.Subscriber("mail", mesh.FromOldest), handler("mail")),
		outbox.Handle(d.box, edited.Subscriber("search", mesh.FromOldest), handler("search")),
		outbox.Handle(d.box, mesh.Route[item]{Consumer: "paused", Type: "task"}, handler("paused")),
		outbox.Handle(d.box, opened.Subscriber("starter", mesh.FromOldest), func(ctx context.Context, tx pgx.Tx, e mesh.Delivery[item]) error {
			return d.plain.Start(ctx, tx, e.AggregateID, e.Data)
		}),
		d.box.Recur(outbox.Recurring{Name: "weekend", Cron: "0 3 1 1 fri-sun", Zone: "Europe/Berlin",
			Event: mesh.Topic[item]{Type: "weekend.began", AggregateType: "clock"}.New("weekend", item{"weekend"})}),
		d.plain.Subscription(), d.final.Subscription(), d.asking.Subscription(),
		flow.Handle(d.box, charge, func(ctx context.Context, tx pgx.Tx, e mesh.Delivery[item]) (flow.None, error) {
			return flow.None{}, record(ctx, tx, "charge", e.Data.Name)
		}),
		flow.Handle(d.box, late, func(ctx context.Context, tx pgx.Tx, e mesh.Delivery[item]) (flow.None, error) {
			if *isHeld {
				return flow.None{}, mesh.RetryAfter(3*time.Second, errHeld)
			}
			return flow.None{}, flow.Refused("over the limit")
		}),
		flow.HandleUndo(d.box, refund, func(ctx context.Context, tx pgx.Tx, e mesh.Delivery[item]) error {
			return record(ctx, tx, "refund", e.Data.Name)
		}),
	}
}

func (d *depot) defineFlows() {
	same := func(i item) item { return i }
	define := func(name string, steps ...flow.Step[item]) flow.Runner[item, pgx.Tx] {
		first := flow.Ask(charge, same).Within(time.Hour).Undo(refund)
		r := flow.New(d.box, flow.Definition[item]{Name: name, Steps: append([]flow.Step[item]{first}, steps...)})
		r.Done = func(ctx context.Context, tx pgx.Tx, f flow.Flow[item]) error {
			return record(ctx, tx, "done", f.Data.Name)
		}
		r.Undone = func(ctx context.Context, tx pgx.Tx, f flow.Flow[item]) error {
			return record(ctx, tx, "undone", f.Data.Name)
		}
		return r
	}
	d.plain = define("plain", flow.Await[item](shipped))
	d.final = define("final", flow.NoReturn[item](), flow.Await[item](shipped))
	d.asking = define("asking", flow.Ask(late, same).Within(time.Hour))
}

type sale struct{ saga.AggregateRoot }

func (d *depot) defineSagas() (err error) {
	pay := saga.Action[*sale, item, string]{
		Code: "pay",
		Forward: func(ctx context.Context, _ saga.Key, _ *sale, i item) (string, error) {
			err := d.recordApart(ctx, "pay", i.Name)
			if i.Name == "killed" {
				<-ctx.Done()
			}
			return "receipt", err
		},
		Compensate: func(ctx context.Context, _ saga.Key, i item, _ *string) error {
			if *isHeld {
				return errHeld
			}
			return d.recordApart(ctx, "repay", i.Name)
		},
	}
	d.sagas, err = saga.New(saga.Config{Defaults: defaults, Pool: d.pool, Service: "depot", Actions: saga.Actions{pay},
		Lease: 15 * time.Second, Relay: saga.RelayConfig{Backoff: time.Second, MaxBackoff: 3 * time.Second}})
	return err
}

func (d *depot) sell(ctx context.Context, name string) error {
	s := new(sale)
	s.Require(item{name})
	return saga.Execute(ctx, d.sagas, described(saga.Work[*sale]{Name: "sell", ID: name, Aggregate: s,
		Save: func(ctx context.Context, tx pgx.Tx, _ *sale) error {
			if name == "aborting" {
				return errHeld
			}
			return record(ctx, tx, "sold", name)
		}}))
}

func (d *depot) execute(ctx context.Context, m *mesh.Mesh) error {
	x := command.NewExecutor(m, command.ExecutorConfig{})
	x.Handle(command.On("refunds", "order.refund", func(ctx context.Context, c command.Delivery[item]) error {
		if *isHeld {
			return mesh.RetryAfter(3*time.Second, errHeld)
		}
		return d.recordApart(ctx, "command", c.Data.Name)
	}))
	return x.Run(ctx)
}
