package guide

import (
	"context"

	"jetmesh/mesh"
)

// A Total has the amount with tax. [Order] has it without.
type Total struct {
	Cents int64 `json:"cents"`
}

var OrderPlacedV2 = mesh.Topic[Total]{Type: "order.placed.v2", AggregateType: "order"}

func Bookkeeping(book func(ctx context.Context, orderID string, centsWithTax int64) error) []mesh.Subscription {
	return []mesh.Subscription{
		mesh.Handle(OrderPlaced.Subscriber("books", mesh.FromOldest), func(ctx context.Context, d mesh.Delivery[Order]) error {
			return book(ctx, d.AggregateID, d.Data.Cents*120/100)
		}),
		mesh.Handle(OrderPlacedV2.Subscriber("books", mesh.FromOldest), func(ctx context.Context, d mesh.Delivery[Total]) error {
			return book(ctx, d.AggregateID, d.Data.Cents)
		}),
	}
}
