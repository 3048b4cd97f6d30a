// Package web3 settles payments that came over a blockchain. No provider vouches for them, so a person approves each.
package web3

import (
	"context"
	"crypto/sha256"
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/examples/platform/cashier"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// Tables is the migration. It may run again.
//
//go:embed tables.sql
var Tables string

// ErrRefused: the order is paid already, by another transaction.
var ErrRefused = errors.New("web3: the order cannot take this transaction")

// A Transfer is a transaction on a chain that a customer says is his payment.
type Transfer struct {
	PaymentOrder    string `json:"paymentOrder"` // the cashier's
	Chain           string `json:"chain"`
	TransactionHash string `json:"transactionHash"`
	Confirmations   int64  `json:"confirmations"`
	BlockHeight     int64  `json:"blockHeight"`
}

// SettlementApplied is the event.
type SettlementApplied struct {
	ReviewLog string `json:"reviewLog"`
	Transfer
	PaymentTransaction string    `json:"paymentTransaction"`
	Provider           string    `json:"provider"`
	OrderStatus        string    `json:"orderStatus"`
	Amount             int64     `json:"amount"` // in cents
	Currency           string    `json:"currency"`
	TraceID            string    `json:"traceId"`
	OccurredAt         time.Time `json:"occurredAt"`
}

// A Service is the desk where transfers are reviewed.
type Service struct {
	DB      *pgxpool.Pool
	Cashier *cashier.Service
}

// Submit puts a transfer up for review. One that is known gives back its review.
func (s *Service) Submit(ctx context.Context, t Transfer) (review string, err error) {
	err = s.DB.QueryRow(ctx, `
		insert into web3.review as r (payment_order, chain, transaction_hash, confirmations, block_height) values ($1, $2, $3, $4, $5)
		on conflict (chain, transaction_hash) do update set confirmations = greatest(r.confirmations, excluded.confirmations) returning id`,
		t.PaymentOrder, t.Chain, t.TransactionHash, t.Confirmations, t.BlockHeight).Scan(&review)
	return review, err
}

// Approve settles the payment. If that was done before, it changes nothing: applied is false.
func (s *Service) Approve(ctx context.Context, review, reviewer string) (applied bool, err error) {
	err = outbox.New(s.DB).InTx(ctx, func(ctx context.Context, tx pgx.Tx) error {
		e := SettlementApplied{ReviewLog: review}
		err := tx.QueryRow(ctx, `
			update web3.review set status = 'approved', reviewer = case when status = 'pending' then $2 else reviewer end
			where id = $1 returning payment_order, chain, transaction_hash, confirmations, block_height`, review, reviewer).Scan(
			&e.PaymentOrder, &e.Chain, &e.TransactionHash, &e.Confirmations, &e.BlockHeight)
		if err != nil {
			return fmt.Errorf("web3: review %s: %w", review, err)
		}
		o, err := cashier.Lock(ctx, tx, e.PaymentOrder)
		if err != nil {
			return err
		}
		outcome, transaction, err := s.Cashier.Settle(ctx, tx, &o, cashier.Transaction{Kind: cashier.Web3Settlement, TransactionID: e.Chain + ":" + e.TransactionHash})
		switch {
		case err != nil || outcome == cashier.Repeated:
			return err
		case outcome == cashier.Refused:
			return ErrRefused
		}
		applied = true
		e.PaymentTransaction = transaction
		e.Provider = o.Provider
		e.OrderStatus = o.Status
		e.Amount = o.Amount
		e.Currency = o.Currency
		e.OccurredAt = time.Now().UTC()
		return tell(ctx, tx, e)
	})
	return applied && err == nil, err
}

func tell(ctx context.Context, tx pgx.Tx, e SettlementApplied) error {
	event := mesh.Event{
		Consumer: "money-web3-settlement", Type: "money.web3.payment-settlement.applied", AggregateType: "payment-order", AggregateID: e.PaymentOrder,
		IdempotencyKey: mesh.Keyf("money-web3:settlement:%s:%s", e.Chain, e.TransactionHash),
	}
	event.Trace(ctx)
	e.TraceID = event.TraceID
	event.Headers = map[string]string{
		"sourceType": "money.web3.payment-settlement", "traceId": e.TraceID, "action": "approve", "chain": e.Chain,
		"reviewFingerprint": fmt.Sprintf("%x", sha256.Sum256(fmt.Append(nil, e.ReviewLog, e.Transfer))),
	}
	var err error
	if event.Payload, err = json.Marshal(e); err != nil {
		return err
	}
	_, err = outbox.New(nil).Write(ctx, tx, event)
	return err
}
