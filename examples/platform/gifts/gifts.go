// Package gifts sends a thank-you gift for each paid order, with a flow: it reserves a sample, has a card printed, and
// waits for the customer to claim or decline it. Of four gifts, the printer loses one, so that its step times out. One is
// claimed, one is declined, and one is cancelled because the customer wants no more mail.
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

	claimed  = mesh.Topic[Gift]{Type: "gift.claimed", AggregateType: mall.OrderTopic.AggregateType}
	declined = mesh.Topic[Gift]{Type: "gift.declined", AggregateType: mall.OrderTopic.AggregateType}
	optedOut = mesh.Topic[Gift]{Type: "gift.opted-out", AggregateType: mall.OrderTopic.AggregateType}
)

// SendGift has one flow for each order.
var SendGift = flow.Definition[Gift]{Name: "send-gift", AggregateType: mall.OrderTopic.AggregateType, Retention: time.Hour, Steps: []flow.Step[Gift]{
	flow.Ask(reserveSample, whole).Undo(returnSample),
	flow.Ask(printCard, whole).Within(20 * time.Second).Undo(cancelCard).Apply(func(g *Gift, card string) { g.Card = card }),
	flow.Await[Gift](claimed).Or(flow.Await[Gift](declined).Check(func(Gift, Gift) error { return flow.Refused("the customer wants no gift") })),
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
		flow.Handle(box, printCard, func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[Gift]) (string, error) {
			n := (requests.Add(1) - 1) % 4
			if n == 0 {
				return "", flow.ErrReplyLater // which never comes
			}
			answer := []mesh.Topic[Gift]{claimed, declined, optedOut}[n-1].New(d.AggregateID, d.Data)
			_, err := box.Publish(ctx, tx, answer) // in the customer's place
			return "Thank you, " + d.Data.UserID + "!", err
		}),
		outbox.Handle(box, optedOut.Subscriber("gifts", mesh.FromNow), func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[Gift]) error {
			err := gifts.Cancel(ctx, tx, d.AggregateID, "the customer wants no more mail")
			if errors.Is(err, flow.ErrTooLate) || errors.Is(err, flow.ErrNotFound) { // the gift is on its way
				return nil
			}
			return err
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
