package backoffice

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/mesh"
	"jetmesh/outbox"
)

// The topics that logistics publishes.
var (
	ParcelPacked  = mesh.Topic[Parcel]{Type: "logistics.parcel.packed", AggregateType: "parcel"}
	ParcelShipped = mesh.Topic[Parcel]{Type: "logistics.parcel.shipped", AggregateType: "parcel"}
)

var (
	// pickupRequested is written, because it is meant for the carrier alone.
	pickupRequested = mesh.Topic[Parcel]{Type: "logistics.pickup.requested", AggregateType: "parcel"}
	// parcelExported has a handler, but the shop does not sell abroad yet.
	parcelExported = mesh.Topic[Parcel]{Type: "logistics.parcel.exported", AggregateType: "parcel"}
)

// A Parcel holds the goods of one order.
type Parcel struct {
	OrderID string `json:"orderId"`
	UserID  string `json:"userId"`
}

// MovedAway lists the customers whose parcels the carrier refuses.
var MovedAway = []string{"edsger", "niklaus"}

// Logistics returns the subscriptions of the service that packs parcels and hands them to the carrier.
func Logistics(s Store) []mesh.Subscription {
	packing := outbox.Handle(s.box(), InvoiceIssued.Subscriber("logistics", mesh.FromOldest), s.pack)
	carrier := outbox.Handle(s.box(), pickupRequested.For("carrier"), s.ship)
	customs := mesh.Handle(parcelExported.For("customs"), func(context.Context, mesh.Delivery[Parcel]) error { return nil })
	packing.Title = "packs parcels"
	carrier.Title = "picks up parcels"
	customs.Title = "declares exports"
	return []mesh.Subscription{packing, carrier, customs}
}

func (s Store) pack(ctx context.Context, tx pgx.Tx, d mesh.Delivery[Invoice]) error {
	if err := work(ctx, 120*time.Millisecond); err != nil {
		return err
	}
	p := Parcel{d.Data.OrderID, d.Data.UserID}
	pickup := pickupRequested.For("carrier").New(p.OrderID, p)
	if _, err := s.box().Write(ctx, tx, pickup); err != nil {
		return err
	}
	return s.publish(ctx, tx, ParcelPacked.New(p.OrderID, p))
}

func (s Store) ship(ctx context.Context, tx pgx.Tx, d mesh.Delivery[Parcel]) error {
	if err := work(ctx, 60*time.Millisecond); err != nil {
		return err
	}
	if slices.Contains(MovedAway, d.Data.UserID) {
		return mesh.Permanent(fmt.Errorf("the carrier knows no address for %s", d.Data.UserID))
	}
	return s.publish(ctx, tx, ParcelShipped.New(d.Data.OrderID, d.Data))
}
