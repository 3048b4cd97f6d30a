package guide

import (
	"context"

	"jetmesh/mesh"
)

// A Quote had only Cents at first.
type Quote struct {
	Cents    int64  `json:"cents"`
	Coupon   string `json:"coupon,omitempty"` // "" in older events
	Shipping *int64 `json:"shipping"`         // nil in older events, 0 if it is free
}

// A Total has the amount with tax. [Order] has it without.
type Total struct {
	Cents int64 `json:"cents"`
}

var OrderPlacedV2 = mesh.Topic[Total]{Type: "order.placed.v2", AggregateType: "order"}

func Bookkeeping(book func(orderID string, centsWithTax int64) error) []mesh.Subscription {
	v1 := mesh.Handle(OrderPlaced.Subscriber("books", mesh.FromOldest),
		func(_ context.Context, d mesh.Delivery[Order]) error {
			return book(d.AggregateID, d.Data.Cents*120/100)
		})
	v2 := mesh.Handle(OrderPlacedV2.Subscriber("books", mesh.FromOldest),
		func(_ context.Context, d mesh.Delivery[Total]) error {
			return book(d.AggregateID, d.Data.Cents)
		})
	return []mesh.Subscription{v1, v2}
}
