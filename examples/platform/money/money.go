// Package money keeps the balances of users. Each movement is a row of the ledger, which is never changed.
package money

import (
	"context"
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/mesh"
	"jetmesh/outbox"
)

// Tables is the migration. It may run again.
//
//go:embed tables.sql
var Tables string

var (
	// ErrInsufficient: the account has less than is to be taken from it.
	ErrInsufficient = errors.New("money: the balance is insufficient")
	// ErrDiffers: the idempotency key stands for another movement.
	ErrDiffers = errors.New("money: the idempotency key was used for another movement")
)

// A Movement adds to a balance or takes from it.
type Movement struct {
	IdempotencyKey string `json:"-"`
	UserID         string `json:"userId"`
	AssetCode      string `json:"assetCode"` // such as EUR
	LedgerType     string `json:"ledgerType"`
	BusinessSource string `json:"businessSource"`
	Operator       string `json:"operator"`
	AmountDelta    int64  `json:"amountDelta"`  // in cents, negative if it is taken
	RateSnapshot   string `json:"rateSnapshot"` // of the exchange, "1" without one
}

// LedgerTopic is published with each new entry of the ledger.
var LedgerTopic = mesh.Topic[Entry]{Type: "money.balance.ledger.applied", AggregateType: "user-balance-account"}

// An Entry is a row of the ledger, and the payload of its event.
type Entry struct {
	LedgerID  string `json:"ledgerId"`
	AccountID string `json:"accountId"`
	Movement
	BalanceBefore int64     `json:"balanceBefore"`
	BalanceAfter  int64     `json:"balanceAfter"`
	TraceID       string    `json:"traceId"`
	OccurredAt    time.Time `json:"occurredAt"`
}

// Move is [MoveIn] in a transaction of its own.
func Move(ctx context.Context, db *pgxpool.Pool, m Movement) (e Entry, applied bool, err error) {
	err = outbox.New(db).InTx(ctx, func(ctx context.Context, tx pgx.Tx) error {
		e, applied, err = MoveIn(ctx, tx, m)
		return err
	})
	return e, applied, err
}

// MoveIn moves money in the caller's transaction. A movement whose key is in the ledger already gives back that entry, and changes
// nothing: applied is false.
func MoveIn(ctx context.Context, tx pgx.Tx, m Movement) (e Entry, applied bool, err error) {
	if err := mesh.ValidateKey(m.IdempotencyKey); err != nil {
		return e, false, fmt.Errorf("money: %w", err)
	}
	e.Movement = m
	// The update locks the account also if it changes nothing.
	if err := tx.QueryRow(ctx, `
		insert into money.account (user_id, asset_code) values ($1, $2)
		on conflict (user_id, asset_code) do update set balance = account.balance returning id, balance`,
		m.UserID, m.AssetCode).Scan(&e.AccountID, &e.BalanceBefore); err != nil {
		return e, false, err
	}
	if known, err := find(ctx, tx, m.IdempotencyKey); !errors.Is(err, pgx.ErrNoRows) {
		if err == nil && known.Movement != m {
			err = ErrDiffers
		}
		return known, false, err
	}
	e.BalanceAfter = e.BalanceBefore + m.AmountDelta
	if e.BalanceAfter < 0 {
		return e, false, ErrInsufficient
	}
	if err := tx.QueryRow(ctx, `
		insert into money.ledger (idempotency_key, account_id, ledger_type, business_source, operator, amount_delta, balance_before, balance_after, rate_snapshot)
		values ($1, $2, $3, $4, $5, $6, $7, $8, $9) returning id, occurred_at`, m.IdempotencyKey, e.AccountID, m.LedgerType, m.BusinessSource, m.Operator,
		m.AmountDelta, e.BalanceBefore, e.BalanceAfter, m.RateSnapshot).Scan(&e.LedgerID, &e.OccurredAt); err != nil {
		return e, false, err
	}
	if _, err := tx.Exec(ctx, `update money.account set balance = $2 where id = $1`, e.AccountID, e.BalanceAfter); err != nil {
		return e, false, err
	}
	return e, true, tell(ctx, tx, e)
}

func find(ctx context.Context, tx pgx.Tx, key string) (e Entry, err error) {
	err = tx.QueryRow(ctx, `
		select l.id, a.id, idempotency_key, user_id, asset_code, ledger_type, business_source, operator, amount_delta, rate_snapshot,
			balance_before, balance_after, occurred_at
		from money.ledger l join money.account a on a.id = account_id where idempotency_key = $1`, key).Scan(
		&e.LedgerID, &e.AccountID, &e.IdempotencyKey, &e.UserID, &e.AssetCode, &e.LedgerType, &e.BusinessSource, &e.Operator, &e.AmountDelta, &e.RateSnapshot,
		&e.BalanceBefore, &e.BalanceAfter, &e.OccurredAt)
	return e, err
}

func tell(ctx context.Context, tx pgx.Tx, e Entry) error {
	event := mesh.Event{
		Type: LedgerTopic.Type, AggregateType: LedgerTopic.AggregateType, AggregateID: e.AccountID,
		IdempotencyKey: mesh.Keyf("money-balance:ledger:%s", e.IdempotencyKey), // which may be too long behind the prefix
	}
	event.Trace(ctx)
	e.TraceID = event.TraceID
	event.Headers = map[string]string{"sourceType": "money.balance.ledger", "traceId": e.TraceID}
	var err error
	if event.Payload, err = json.Marshal(e); err != nil {
		return err
	}
	_, err = box.Publish(ctx, tx, event)
	return err
}

// box needs no database, since it writes only in its callers' transactions.
var box = outbox.New(nil)
