// Package audit hears of all money that has moved: payments, balances and settlements. By itself it does nothing; listeners may keep
// books, report or warn.
package audit

import (
	"context"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/examples/platform/bridge"
	"jetmesh/examples/platform/money"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// A Service is the audit. Set its fields before it is used.
type Service struct {
	DB      *pgxpool.Pool
	OnEvent bridge.Listeners[mesh.Event]
}

// Subscriptions is one subscription with a handler for each type.
func (s *Service) Subscriptions() []mesh.Subscription {
	tell := func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[[]byte]) error {
		return s.OnEvent.Publish(ctx, tx, d.Event)
	}
	box := outbox.New(s.DB)
	ledger := mesh.Topic[[]byte]{Type: money.LedgerTopic.Type, Codec: mesh.Raw}
	subs := []mesh.Subscription{
		outbox.Handle(box, mesh.RawRoute("cashier-payment-callback", "payment.callback.notify"), tell),
		outbox.Handle(box, mesh.RawRoute("cashier-payment-callback", "payment.callback.refund"), tell),
		outbox.Handle(box, mesh.RawRoute("money-web3-settlement", "money.web3.payment-settlement.applied"), tell),
		outbox.Handle(box, ledger.Subscriber("money-balance-ledger", mesh.FromOldest), tell),
	}
	for i := range subs {
		subs[i].Name = "money-audit"
	}
	return subs
}
