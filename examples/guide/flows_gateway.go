package guide

import (
	"context"
	"errors"

	"github.com/jackc/pgx/v5"

	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga/flow"
)

// A Gateway is the client of a payment provider, which charges and refunds at most once for each key. Refund must find a
// charge of any age.
type Gateway interface {
	Charge(ctx context.Context, key string, cents int64) (receipt string, err error)
	Refund(ctx context.Context, key string) error
}

// ErrNoCharge is the gateway's answer to the refund of a key that it has not charged.
var ErrNoCharge = errors.New("no such charge")

func CardPayments(box outbox.Client[pgx.Tx], gateway Gateway) []mesh.Subscription {
	collect := flow.Handle(box, CollectPayment,
		func(ctx context.Context, _ pgx.Tx, d mesh.Delivery[Payment]) (string, error) {
			caller, err := flow.CallerOf(d)
			if err != nil {
				return "", err
			}
			receipt, err := gateway.Charge(ctx, caller.Key, d.Data.Cents)
			if errors.Is(err, ErrDeclined) {
				return "", flow.Refused("declined")
			}
			return receipt, err
		})
	refund := flow.HandleUndoAlways(box, Refund,
		func(ctx context.Context, _ pgx.Tx, d mesh.Delivery[Payment]) error {
			caller, err := flow.CallerOf(d)
			if err != nil {
				return err
			}
			return cancelCharge(ctx, gateway, caller.Key, d.Data.Cents)
		})
	return []mesh.Subscription{collect, refund}
}

func cancelCharge(ctx context.Context, gateway Gateway, key string, cents int64) error {
	err := gateway.Refund(ctx, key)
	if !errors.Is(err, ErrNoCharge) {
		return err
	}
	// The charge may still be on its way. After this call it is a duplicate.
	_, err = gateway.Charge(ctx, key, cents)
	if errors.Is(err, ErrDeclined) {
		return nil
	}
	if err != nil {
		return err
	}
	return gateway.Refund(ctx, key)
}
