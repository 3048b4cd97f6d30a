// Package gifts sends a thank-you gift for each paid order, with a flow: it reserves a sample, and has a card printed.
// The printer loses every fourth request. That step then times out, and the flow gives the sample back.
package gifts

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/examples/platform/mall"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga/flow"
)

// A Gift is the data of a flow, and the payload of its requests.
type Gift struct {
	OrderNo string `json:"orderNo"`
	UserID  string `json:"userId"`
	Card    string `json:"card,omitempty"` // the printer's reply
}

var (
	reserveSample = flow.Request[Gift, flow.None]{Consumer: "samples", Type: "sample.reserve"}
	returnSample  = flow.Undo[Gift]{Consumer: "samples", Type: "sample.return"}
	printCard     = flow.Request[Gift, string]{Consumer: "printer", Type: "card.print"}
	cancelCard    = flow.Undo[Gift]{Consumer: "printer", Type: "card.cancel"}
)

// SendGift has one flow for each order.
var SendGift = flow.Definition[Gift]{Name: "send-gift", AggregateType: mall.OrderTopic.AggregateType, Retention: time.Hour, Steps: []flow.Step[Gift]{
	flow.Ask(reserveSample, whole).Undo(returnSample),
	flow.Ask(printCard, whole).Within(20 * time.Second).Undo(cancelCard).Apply(func(g *Gift, card string) { g.Card = card }),
}}

func whole(g Gift) Gift { return g }

// Subscriptions returns the handlers that start the flows, run them, and answer them.
func Subscriptions(db *pgxpool.Pool) []mesh.Subscription {
	box := outbox.New(db)
	gifts := flow.New(box, SendGift)
	var requests atomic.Int64
	undo := func(context.Context, pgx.Tx, mesh.Delivery[Gift]) error { return nil }
	return []mesh.Subscription{
		outbox.Handle(box, mall.OrderTopic.Subscriber("gifts", mesh.FromNow), starter(gifts)),
		gifts.Subscription(),
		flow.Handle(box, reserveSample, func(context.Context, pgx.Tx, mesh.Delivery[Gift]) (flow.None, error) { return flow.None{}, nil }),
		flow.HandleUndo(box, returnSample, undo),
		flow.Handle(box, printCard, func(_ context.Context, _ pgx.Tx, d mesh.Delivery[Gift]) (string, error) {
			if requests.Add(1)%4 == 1 {
				return "", flow.ErrReplyLater // which never comes
			}
			return "Thank you, " + d.Data.UserID + "!", nil
		}),
		flow.HandleUndo(box, cancelCard, undo),
	}
}

// starter returns the handler that starts a flow for each paid order.
func starter(gifts flow.Runner[Gift, pgx.Tx]) func(context.Context, pgx.Tx, mesh.Delivery[mall.OrderStatusChanged]) error {
	return func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[mall.OrderStatusChanged]) error {
		o := d.Data
		if o.CurrentStatus != mall.Paid {
			return nil
		}
		if err := gifts.Start(ctx, tx, o.OrderID, Gift{OrderNo: o.OrderNo, UserID: o.UserID}); !errors.Is(err, flow.ErrExists) {
			return err
		}
		return nil
	}
}
