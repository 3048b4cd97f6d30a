package dev

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/google/uuid"
	"github.com/rs/zerolog"

	"jetmesh/examples/orders"
	"jetmesh/internal/engine"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// An example is a sample application that `jetmesh dev` runs on its mesh.
type example interface {
	consumer() string                                               // a consumer whose durable must exist before the relay starts
	runHandlers(ctx context.Context) error                          // runs its handlers until ctx ends
	generateLoad(ctx context.Context) error                         // simulates customers until ctx ends
	activity() int64                                                // a count that rises with each thing it does
	statusLine(ctx context.Context, f statusCounts) (string, error) // formats the status line from f and the example's own counts
	check(ctx context.Context, w io.Writer) error                   // verifies the results at shutdown
}

// ordersExample is the default example: it places random orders, and a handler books them.
type ordersExample struct {
	*orders.Service
	mesh *mesh.Mesh
	rate float64 // orders per second
	log  zerolog.Logger

	shownBooked int64 // the bookings in the last status line
}

func newOrdersExample(ctx context.Context, d *dev) (example, error) {
	if err := orders.Prepare(ctx, d.pool); err != nil {
		return nil, err
	}
	o := &ordersExample{Service: orders.New(d.pool, outbox.Schema(d.Schema)), mesh: d.exampleMesh, rate: d.rate, log: d.log}
	o.mesh.Handle(o.Subscription())
	return o, nil
}

func (o *ordersExample) consumer() string { return orders.Consumer }

func (o *ordersExample) runHandlers(ctx context.Context) error { return engine.Of(o.mesh).Run(ctx) }

func (o *ordersExample) activity() int64 {
	did := o.Stats()
	return did.Placed + did.Booked
}

func (o *ordersExample) statusLine(ctx context.Context, f statusCounts) (string, error) {
	did, p50 := o.Stats(), "-"
	if did.Booked != o.shownBooked {
		latency, known, err := o.Latency(ctx, time.Second)
		if err != nil {
			return "", err
		}
		if known { // an order was booked in the last second
			p50 = latency.Round(100 * time.Microsecond).String()
		}
		o.shownBooked = did.Booked
	}
	return fmt.Sprintf("placed %d  sent %d  booked %d  %s  p50 %s", did.Placed, f.published, did.Booked, f.backlog(), p50), nil
}

func (o *ordersExample) check(context.Context, io.Writer) error { return nil }

// generateLoad places orders at the configured rate, from as many goroutines as that rate needs.
func (o *ordersExample) generateLoad(ctx context.Context) error {
	if o.rate == 0 {
		return nil
	}
	n := min(1+int(o.rate/50), 16) // each order takes a few milliseconds
	interval := time.Duration(float64(n) / o.rate * float64(time.Second))
	var wg sync.WaitGroup
	for range n {
		wg.Go(func() { o.placeOrders(ctx, interval) })
	}
	wg.Wait()
	return nil
}

// placeOrders places one order per interval until ctx ends. It logs failures and continues.
func (o *ordersExample) placeOrders(ctx context.Context, interval time.Duration) {
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		// Shutdown does not cancel a started order: it takes milliseconds, or times out.
		placing, cancel := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second)
		err := o.Place(placing, randomOrder())
		cancel()
		if err == nil {
			continue
		}
		o.log.Warn().Err(err).Msg("an order was not placed")
		select {
		case <-ctx.Done():
			return
		case <-time.After(time.Second):
		}
	}
}

var (
	customers = []string{"Ada", "Grace", "Barbara", "Edsger", "Leslie", "Tony"}
	products  = []struct {
		name  string
		cents int64
	}{{"tea", 490}, {"coffee", 890}, {"cup", 1250}, {"kettle", 5900}}
)

func randomOrder() orders.Order {
	product, quantity := products[rand.IntN(len(products))], 1+rand.IntN(4)
	return orders.Order{
		ID:       fmt.Sprintf("O-%s", uuid.NewString()),
		Customer: customers[rand.IntN(len(customers))],
		Product:  product.name, Quantity: quantity, Cents: product.cents * int64(quantity),
	}
}
