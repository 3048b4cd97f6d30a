package guide

import (
	"context"
	"errors"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/saga"
)

// Cards is the client of a payment provider, which charges and refunds at most once for each key.
type Cards interface {
	Charge(ctx context.Context, key string, cents int64) (receipt string, err error)
	Refund(ctx context.Context, key string) error
}

// ErrDeclined is the provider's refusal.
var ErrDeclined = errors.New("the card was declined")

type Sale struct {
	saga.AggregateRoot
	Receipt string
}

type Charge struct{ Cents int64 }

func NewExecutor(db *pgxpool.Pool, cards Cards) (*saga.Executor, error) {
	charge := saga.Action[*Sale, Charge, string]{
		Code: "charge-card",
		Forward: func(ctx context.Context, key saga.Key, _ *Sale, c Charge) (string, error) {
			receipt, err := cards.Charge(ctx, key.String(), c.Cents)
			if errors.Is(err, ErrDeclined) {
				err = saga.NotApplied(err) // there is nothing to refund
			}
			return receipt, err
		},
		Apply: func(s *Sale, receipt string) error { s.Receipt = receipt; return nil },
		Compensate: func(ctx context.Context, key saga.Key, _ Charge, _ *string) error {
			return cards.Refund(ctx, key.String())
		},
	}
	return saga.New(saga.Config{Pool: db, Service: "shop", Actions: saga.Actions{charge}})
}

func (s *Sale) Pay(cents int64) { s.Require(Charge{Cents: cents}) }

func Sell(ctx context.Context, x *saga.Executor, requestID string, o Order) (receipt string, err error) {
	sale := new(Sale)
	sale.Pay(o.Cents)
	err = saga.Execute(ctx, x, saga.Work[*Sale]{
		Name: "sell", ID: requestID, Request: o, Aggregate: sale, Result: &sale.Receipt,
		Save: func(ctx context.Context, tx pgx.Tx, s *Sale) error { // if this fails, the card is refunded
			_, err := tx.Exec(ctx, `insert into sales values ($1, $2)`, o.ID, s.Receipt)
			return err
		},
	})
	return sale.Receipt, err
}

// CardsV2 is a later client of the payment provider, which takes a currency.
type CardsV2 interface {
	ChargeIn(ctx context.Context, key, currency string, amount int64) (receipt string, err error)
	Refund(ctx context.Context, key string) error
}

type ChargeV2 struct {
	Currency string
	Amount   int64
}

func BothCharges(old saga.Action[*Sale, Charge, string], cards CardsV2) saga.Actions {
	return saga.Actions{old, saga.Action[*Sale, ChargeV2, string]{
		Code: "charge-card-v2",
		Forward: func(ctx context.Context, key saga.Key, _ *Sale, c ChargeV2) (string, error) {
			return cards.ChargeIn(ctx, key.String(), c.Currency, c.Amount)
		},
		Apply: old.Apply,
		Compensate: func(ctx context.Context, key saga.Key, _ ChargeV2, _ *string) error {
			return cards.Refund(ctx, key.String())
		},
	}}
}
