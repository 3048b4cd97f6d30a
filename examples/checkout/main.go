// Command checkout places orders, each of which reserves stock, charges a card and books a parcel: a saga over three services. It needs
// the two variables that `jetmesh dev` prints.
//
//	shop ──▶ stock     PUT /reservations/{key}
//	     ──▶ cards     PUT /charges/{key}
//	     ──▶ shipping  PUT /shipments/{key}
//	     ──▶ its own transaction: the order, its event, and that the saga has committed
//
// When a service declines, an answer is lost, or the process dies in the middle, what was done is undone, in reverse order, by a DELETE
// of the same URL. All run in one process here, on one database server; they share no table.
//
// Read package shop, and then package stock: the other side of it.
package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"log"
	"net"
	"net/http"
	"os"

	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/examples/checkout/cards"
	"jetmesh/examples/checkout/shipping"
	"jetmesh/examples/checkout/shop"
	"jetmesh/examples/checkout/stock"
	"jetmesh/mesh"
	"jetmesh/outbox/service"
	"jetmesh/saga"
)

func main() {
	ctx, done := context.WithCancel(context.Background())
	db := must(pgxpool.New(ctx, os.Getenv("JETMESH_DATABASE_URL")))
	must(0, shop.Prepare(ctx, db))
	must(0, stock.Prepare(ctx, db))
	must(0, cards.Prepare(ctx, db))
	must(0, shipping.Prepare(ctx, db))
	must(0, stock.Add(ctx, db, "tea", 1000))
	must(0, cards.Add(ctx, db, "ada", 10_000))
	must(0, cards.Add(ctx, db, "cleo", 10_000))
	s := must(shop.New(db, shop.Services{Stock: serve(stock.Handler(db)), Cards: serve(cards.Handler(db)), Shipping: serve(shipping.Handler(db))}, saga.RelayConfig{}))
	go func() { must(0, s.Run(ctx)) }()

	id := rand.Text()[:8]
	m := must(mesh.New(must(mesh.Connect(os.Getenv("JETMESH_NATS_URL"))), mesh.Config{}))
	m.Handle(mesh.Handle(mesh.Route[shop.Order]{Consumer: "shipping", Type: "checkout.order-placed"}, func(_ context.Context, d mesh.Delivery[shop.Order]) error {
		fmt.Println("shipping", d.Data.Count, d.Data.Item)
		if d.Data.ID == id+"-ada" {
			done()
		}
		return nil
	}))
	for _, who := range []struct{ card, address string }{{"bob", "Oslo"}, {"cleo", "Atlantis"}, {"ada", "Oslo"}} { // bob has no money
		o := &shop.Order{ID: id + "-" + who.card, Item: "tea", Count: 2, Cents: 1290, Card: who.card, Address: who.address}
		if err := s.Place(ctx, o); err != nil {
			fmt.Printf("%s: %v\n", who.card, err)
			continue
		}
		fmt.Printf("%s: placed, receipt %d\n", who.card, o.Receipt)
	}
	must(0, service.HandlersOf(m).Run(ctx))
}

// serve answers on a port of its own for as long as the process lives.
func serve(h http.Handler) (url string) {
	l := must(net.Listen("tcp", "127.0.0.1:0"))
	go http.Serve(l, h)
	return "http://" + l.Addr().String()
}

func must[T any](v T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return v
}
