// Command recipes runs one small shop, written with GORM, bun, ent, sqlc or protobuf. The shop stores an order and
// publishes it in one transaction, and a subscriber rewards the customer once. Each recipe is the file shop.go in its
// folder. With the two variables that `jetmesh dev` prints:
//
//	go run . gorm
//
// The folders largepayload, encryptedfield and intake are recipes without a shop. The tests run them.
package main

import (
	"context"
	"crypto/rand"
	_ "embed"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/examples/recipes/withbun"
	"jetmesh/examples/recipes/withent"
	"jetmesh/examples/recipes/withgorm"
	"jetmesh/examples/recipes/withprotobuf"
	"jetmesh/examples/recipes/withsqlc"
	"jetmesh/mesh"
	"jetmesh/outbox/service"
)

//go:embed schema.sql
var tables string

type shop interface {
	Place(ctx context.Context, id, customer string, cents int64) error
	Loyalty() mesh.Subscription
}

var recipes = map[string]func(*pgxpool.Pool) (shop, error){
	"gorm":     func(pool *pgxpool.Pool) (shop, error) { return withgorm.New(pool) },
	"bun":      func(pool *pgxpool.Pool) (shop, error) { return withbun.New(pool), nil },
	"ent":      func(pool *pgxpool.Pool) (shop, error) { return withent.New(pool), nil },
	"sqlc":     func(pool *pgxpool.Pool) (shop, error) { return withsqlc.New(pool), nil },
	"protobuf": func(pool *pgxpool.Pool) (shop, error) { return withprotobuf.New(pool), nil },
}

func main() {
	databaseURL, natsURL := os.Getenv("JETMESH_DATABASE_URL"), os.Getenv("JETMESH_NATS_URL")
	if len(os.Args) != 2 || recipes[os.Args[1]] == nil || databaseURL == "" || natsURL == "" {
		fmt.Fprintln(os.Stderr, "usage: JETMESH_DATABASE_URL=… JETMESH_NATS_URL=… go run . gorm|bun|ent|sqlc|protobuf")
		os.Exit(2)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	points, err := run(ctx, os.Args[1], databaseURL, natsURL)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	fmt.Printf("the order earned %d points\n", points)
}

// run places an order for a new customer, and runs the subscriber until the customer has points.
func run(ctx context.Context, recipe, databaseURL, natsURL string) (points int64, err error) {
	pool, err := pgxpool.New(ctx, databaseURL)
	if err != nil {
		return 0, err
	}
	defer pool.Close()
	if _, err := pool.Exec(ctx, tables); err != nil {
		return 0, err
	}
	shop, err := recipes[recipe](pool)
	if err != nil {
		return 0, err
	}
	customer := rand.Text()
	if err := shop.Place(ctx, rand.Text(), customer, 4200); err != nil {
		return 0, err
	}

	serving, stop := context.WithCancel(ctx)
	stopped := make(chan error)
	go func() {
		loyalty := shop.Loyalty()
		loyalty.Concurrency = 2 // the defaults cannot see the size of an ORM's pool, which may be only 4
		err := service.Run(serving, service.Config{DB: pool, NATSURL: natsURL, Subscriptions: []mesh.Subscription{loyalty}})
		stop()
		stopped <- err
	}()
	for points == 0 && err == nil {
		time.Sleep(50 * time.Millisecond)
		err = pool.QueryRow(serving, `select coalesce(sum(points), 0) from rewards where customer = $1`, customer).Scan(&points)
	}
	stop()
	return points, errors.Join(<-stopped, err)
}
