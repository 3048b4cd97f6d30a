package guide

import (
	"time"

	"jetmesh/mesh"
	"jetmesh/saga/flow"
)

var (
	Reviewed   = mesh.Topic[Review]{Type: "order.reviewed", AggregateType: "order"}
	SendBill   = flow.Request[Payment, flow.None]{Consumer: "billing", Type: "bill.send"}
	CancelBill = flow.Undo[Payment]{Consumer: "billing", Type: "bill.cancel"}
)

type Basket struct {
	Cents     int64
	OnAccount bool
}

type Review struct{ Approved bool }

var Pay = flow.Definition[Basket]{Name: "pay", Steps: []flow.Step[Basket]{
	flow.Await[Basket](Reviewed).If(func(b Basket) bool { return b.Cents > 50_000 }).
		Check(approved).Within(24 * time.Hour),
	flow.Ask(SendBill, func(b Basket) Payment { return Payment{b.Cents} }).
		If(func(b Basket) bool { return b.OnAccount }).Undo(CancelBill),
	flow.Ask(CollectPayment, func(b Basket) Payment { return Payment{b.Cents} }).
		If(func(b Basket) bool { return !b.OnAccount }).Undo(Refund),
}}

func approved(_ Basket, review Review) error {
	if !review.Approved {
		return flow.Refused("rejected in the review")
	}
	return nil
}
