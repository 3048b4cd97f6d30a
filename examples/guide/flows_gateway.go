package guide

import (
	"context"
	"errors"
	"time"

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
		func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[Payment]) error {
			caller, err := flow.CallerOf(d)
			if err != nil {
				return err
			}
			if err := gateway.Refund(ctx, caller.Key); !errors.Is(err, ErrNoCharge) {
				return err
			}
			return refundLater(ctx, box, tx, caller.Key)
		})
	return []mesh.Subscription{collect, refund, LateRefunds(gateway)}
}

var RefundAgain = mesh.Route[string]{Consumer: "late-refunds", Type: "charge.refund-again", AggregateType: "charge"}

func refundLater(ctx context.Context, box outbox.Client[pgx.Tx], tx pgx.Tx, key string) error {
	e := RefundAgain.New(key, key)
	e.IdempotencyKey = mesh.Keyf("refund-again:%s", key)
	e.NotBefore = time.Now().Add(time.Hour)
	_, err := box.Write(ctx, tx, e)
	return err
}

func LateRefunds(gateway Gateway) mesh.Subscription {
	return mesh.Handle(RefundAgain, func(ctx context.Context, d mesh.Delivery[string]) error {
		if err := gateway.Refund(ctx, d.Data); !errors.Is(err, ErrNoCharge) {
			return err
		}
		return nil // the charge has never arrived
	})
}
