package service_test

import (
	"context"
	"log"
	"net/http"
	"os"
	"os/signal"
	"syscall"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/outbox/service"
)

type Order struct{ Cents int }

var OrderPlaced = mesh.Topic[Order]{Type: "order.placed", AggregateType: "order"}

func reward(ctx context.Context, tx pgx.Tx, d mesh.Delivery[Order]) error {
	_, err := tx.Exec(ctx, `insert into points (order_id, points) values ($1, $2)`, d.AggregateID, d.Data.Cents/100)
	return err
}

func ExampleRun() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	db, err := pgxpool.New(ctx, os.Getenv("DATABASE_URL"))
	if err != nil {
		log.Fatal(err)
	}
	defer db.Close()
	err = service.Run(ctx, service.Config{
		DB:            db,
		NATSURL:       os.Getenv("NATS_URL"),
		RelayNATSURL:  os.Getenv("RELAY_NATS_URL"),
		Subscriptions: []mesh.Subscription{outbox.Handle(outbox.New(db), OrderPlaced.Subscriber("loyalty", mesh.FromOldest), reward)},
		Listen:        "127.0.0.1:9464",
	})
	if err != nil {
		log.Fatal(err)
	}
}

func ExampleService_Handler() {
	var db *pgxpool.Pool // your pool
	s, err := service.New(service.Config{DB: db, NATSURL: os.Getenv("NATS_URL"), Relay: true})
	if err != nil {
		log.Fatal(err)
	}
	http.Handle("/internal/", s.Handler()) // /internal/metrics, /internal/livez and /internal/readyz
	go http.ListenAndServe("127.0.0.1:8000", nil)
	if err := s.Run(context.Background()); err != nil {
		log.Fatal(err)
	}
}
