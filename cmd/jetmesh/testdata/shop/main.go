// Command shop runs one of two correct services, "shop" or "bank", until SIGTERM.
//
// The shop starts a flow for each order, which charges it at the bank and awaits its shipment. The bank also gives
// points for each order. No table of the bank has a key, so an effect that happens twice shows as two rows.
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
	"strconv"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/outbox/service"
	"jetmesh/saga/flow"
)

var (
	release   = os.Getenv("RELEASE")
	holdFile  = flag.String("hold", "", "file with a number; each fifth order above it is not shipped, and fails to get its points")
	retention = flag.Duration("retention", 0, "how long a finished flow is kept")
	isClosed  = flag.Bool("closed", false, "take no new orders")
)

type order struct{ ID int }

var (
	placed  = mesh.Topic[order]{Type: "order.placed", AggregateType: "order"}
	shipped = mesh.Topic[flow.None]{Type: "order.shipped", AggregateType: "order"}
	charge  = flow.Request[order, flow.None]{Consumer: "payments", Type: "charge"}
	refund  = flow.Undo[order]{Consumer: "payments", Type: "refund"}
)

func main() {
	flag.Parse()
	if err := run(flag.Arg(0)); err != nil {
		log.Fatal(err)
	}
}

func run(name string) error {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	config, err := pgxpool.ParseConfig(os.Getenv("JETMESH_DATABASE_URL"))
	if err != nil {
		return err
	}
	config.MaxConns = 40
	pool, err := pgxpool.NewWithConfig(ctx, config)
	if err != nil {
		return err
	}
	defer pool.Close()

	box := outbox.New(pool)
	cfg := service.Config{DB: pool, NATSURL: os.Getenv("JETMESH_NATS_URL"), Slog: slog.Default()}
	if name == "bank" {
		cfg.Subscriptions = bank(box)
	} else {
		flows := fulfilment(box)
		cfg.Subscriptions = []mesh.Subscription{flows.Subscription()}
		go sell(ctx, box, flows)
	}
	s, err := service.New(cfg)
	if err != nil {
		return err
	}
	go func() {
		for s.Ready() != nil {
			time.Sleep(50 * time.Millisecond)
		}
		fmt.Println("shop: ready")
	}()
	return s.Run(ctx)
}

// heldAbove returns the number in the hold file.
func heldAbove() (id int) {
	text, err := os.ReadFile(*holdFile)
	if err == nil {
		id, err = strconv.Atoi(string(text))
	}
	if err != nil {
		log.Fatal(err)
	}
	return id
}

func bank(box outbox.Client[pgx.Tx]) []mesh.Subscription {
	points := outbox.Handle(box, placed.Subscriber("points", mesh.FromOldest), func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[order]) error {
		if d.Data.ID%5 == 0 && d.Data.ID > heldAbove() {
			return errors.New("the order is held")
		}
		_, err := tx.Exec(ctx, `insert into points values ($1, $2, $3)`, d.Data.ID, release, d.Attempt)
		return err
	})
	points.MaxAttempts = 100
	points.Backoff = mesh.Backoff{Base: time.Second, Cap: 10 * time.Second}

	charges := flow.Handle(box, charge, func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[order]) (flow.None, error) {
		if d.Data.ID%11 == 0 {
			return flow.None{}, flow.Refused("over the limit")
		}
		_, err := tx.Exec(ctx, `insert into payments values ($1)`, d.Data.ID)
		return flow.None{}, err
	})
	refunds := flow.HandleUndo(box, refund, func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[order]) error {
		_, err := tx.Exec(ctx, `delete from payments where id = $1`, d.Data.ID)
		return err
	})
	return []mesh.Subscription{points, charges, refunds}
}

func fulfilment(box outbox.Client[pgx.Tx]) flow.Runner[order, pgx.Tx] {
	end := func(status string) func(context.Context, pgx.Tx, flow.Flow[order]) error {
		return func(ctx context.Context, tx pgx.Tx, f flow.Flow[order]) error {
			_, err := tx.Exec(ctx, `update orders set status = status || $2, ended_by = $3 where id = $1`, f.Data.ID, status, release)
			return err
		}
	}
	flows := flow.New(box, flow.Definition[order]{Name: "order", Retention: *retention, Steps: []flow.Step[order]{
		flow.Ask(charge, func(o order) order { return o }).Undo(refund),
		flow.Await[order](shipped),
	}})
	flows.Done = end("shipped")
	flows.Undone = end("refused")
	return flows
}

// sell takes an order and ships those that the bank does not refuse, once a second.
func sell(ctx context.Context, box outbox.Client[pgx.Tx], flows flow.Runner[order, pgx.Tx]) {
	for range time.Tick(time.Second) {
		err := box.InTx(ctx, func(ctx context.Context, tx pgx.Tx) error {
			if err := ship(ctx, tx, box); err != nil || *isClosed {
				return err
			}
			return takeOrder(ctx, tx, box, flows)
		})
		if err != nil && ctx.Err() == nil {
			fmt.Println("sell:", err) // expected while Postgres restarts
		}
	}
}

func takeOrder(ctx context.Context, tx pgx.Tx, box outbox.Client[pgx.Tx], flows flow.Runner[order, pgx.Tx]) error {
	var o order
	if err := tx.QueryRow(ctx, `insert into orders (started_by) values ($1) returning id`, release).Scan(&o.ID); err != nil {
		return err
	}
	if _, err := box.Publish(ctx, tx, placed.New(strconv.Itoa(o.ID), o)); err != nil {
		return err
	}
	return flows.Start(ctx, tx, strconv.Itoa(o.ID), o)
}

func ship(ctx context.Context, tx pgx.Tx, box outbox.Client[pgx.Tx]) error {
	rows, _ := tx.Query(ctx, `update orders set is_sent = true
		where not is_sent and id % 11 <> 0 and (id % 5 <> 0 or id <= $1) returning id::text`, heldAbove())
	ids, err := pgx.CollectRows(rows, pgx.RowTo[string])
	if err != nil {
		return err
	}
	for _, id := range ids {
		if _, err := box.Publish(ctx, tx, shipped.New(id, flow.None{})); err != nil {
			return err
		}
	}
	return nil
}
