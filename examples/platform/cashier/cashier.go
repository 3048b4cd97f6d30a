// Package cashier takes money through payment providers. A provider reports a payment by a signed callback, again and again until it is
// answered. If a callback is lost, the cashier asks the provider, see [Service.Compensate].
package cashier

import (
	"context"
	_ "embed"
	"fmt"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
)

// Tables is the migration. It may run again.
//
//go:embed tables.sql
var Tables string

// States of an order.
const (
	Pending  = "pending"
	Success  = "success"
	Refunded = "refunded"
)

// An Order is something to be paid.
type Order struct {
	ID         string
	OutTradeNo string // by this number the provider knows the order
	BusinessID string // what is paid for
	UserID     string
	Provider   string
	Amount     int64 // in cents
	Currency   string
	Status     string
}

const columns = `id, out_trade_no, business_id, user_id, provider, amount, currency, status`

// Kinds of a transaction.
const (
	Payment        = "payment"
	Refund         = "refund"
	Web3Settlement = "web3-settlement"
)

// A Transaction is money that has moved.
type Transaction struct {
	Kind          string
	TransactionID string // the provider's
	Synced        bool   // the cashier has asked for it; no callback came
}

// A Service is the cashier. Set its fields before it is used.
type Service struct {
	DB      *pgxpool.Pool
	Secrets map[string]string // by provider: with which it signs its callbacks
	// Query asks the order's provider what has become of it.
	Query func(ctx context.Context, o Order) (Trade, error)
	// Paid and Refunded do what follows, in the transaction that notes the money. Nil means nothing.
	Paid, Refunded func(ctx context.Context, tx pgx.Tx, o Order, t Transaction) error
}

// Open makes an order that can be paid. An OutTradeNo that is known gives back that order.
func (s *Service) Open(ctx context.Context, o Order) (Order, error) {
	_, err := s.DB.Exec(ctx, `
		insert into cashier.payment_order (out_trade_no, business_id, user_id, provider, amount, currency) values ($1, $2, $3, $4, $5, $6)
		on conflict (out_trade_no) do nothing`, o.OutTradeNo, o.BusinessID, o.UserID, o.Provider, o.Amount, o.Currency)
	if err != nil {
		return o, err
	}
	rows, _ := s.DB.Query(ctx, `select `+columns+` from cashier.payment_order where out_trade_no = $1`, o.OutTradeNo)
	return pgx.CollectExactlyOneRow(rows, pgx.RowToStructByName[Order])
}

// Lock reads an order and keeps others from changing it until the transaction ends.
func Lock(ctx context.Context, tx pgx.Tx, id string) (Order, error) {
	return lock(ctx, tx, "id", id)
}

func lock(ctx context.Context, tx pgx.Tx, column, number string) (Order, error) {
	rows, _ := tx.Query(ctx, `select `+columns+` from cashier.payment_order where `+column+` = $1 for update`, number)
	o, err := pgx.CollectExactlyOneRow(rows, pgx.RowToStructByName[Order])
	if err != nil {
		err = fmt.Errorf("cashier: order %s: %w", number, err)
	}
	return o, err
}

// Outcomes of [Service.Settle].
const (
	Settled  = "settled"
	Repeated = "repeated" // this transaction was settled before: nothing happens
	Refused  = "refused"  // the order is paid by another one, or the transaction has paid another order
)

// Settle notes a transaction of an order that tx has locked, changes the order's status, and does what follows.
func (s *Service) Settle(ctx context.Context, tx pgx.Tx, o *Order, t Transaction) (outcome string, id string, err error) {
	rows, _ := tx.Query(ctx, `select id, order_id from cashier.payment_transaction where provider = $1 and kind = $2 and transaction_id = $3`,
		o.Provider, t.Kind, t.TransactionID)
	known, err := pgx.CollectRows(rows, pgx.RowToStructByPos[struct{ ID, OrderID string }])
	if err != nil {
		return "", "", err
	}
	from, to, then := Pending, Success, s.Paid
	if t.Kind == Refund {
		from = Success
		to = Refunded
		then = s.Refunded
	}
	switch {
	case len(known) > 0 && known[0].OrderID == o.ID:
		return Repeated, known[0].ID, nil
	case len(known) > 0 || o.Status != from:
		return Refused, "", nil
	}
	if err := tx.QueryRow(ctx, `insert into cashier.payment_transaction (order_id, kind, provider, transaction_id) values ($1, $2, $3, $4) returning id`,
		o.ID, t.Kind, o.Provider, t.TransactionID).Scan(&id); err != nil {
		return "", "", err
	}
	if _, err := tx.Exec(ctx, `update cashier.payment_order set status = $2 where id = $1`, o.ID, to); err != nil {
		return "", "", err
	}
	o.Status = to
	if then != nil {
		err = then(ctx, tx, *o, t)
	}
	return Settled, id, err
}
