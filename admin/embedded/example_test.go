package embedded_test

import (
	"context"
	"fmt"
	"log"
	"os"
	"os/signal"
	"syscall"

	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/admin/embedded"
	"jetmesh/mesh"
)

type Order struct{ Cents int }

var OrderPlaced = mesh.Topic[Order]{Type: "order.placed", AggregateType: "order"}

func ExampleRun() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	db, err := pgxpool.New(ctx, os.Getenv("DATABASE_URL"))
	if err != nil {
		log.Fatal(err)
	}
	defer db.Close()
	mail := mesh.Handle(OrderPlaced.Subscriber("mail", mesh.FromOldest), func(_ context.Context, d mesh.Delivery[Order]) error {
		fmt.Println("thank you for order", d.AggregateID)
		return nil
	})
	if err := embedded.Run(ctx, embedded.Config{DB: db, Dir: "data", Subscriptions: []mesh.Subscription{mail}}); err != nil {
		log.Fatal(err)
	}
}
