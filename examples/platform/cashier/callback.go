package cashier

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/mesh"
	"jetmesh/outbox"
)

// Types of callbacks, and of their events.
const (
	Notify         = "payment.callback.notify"
	RefundCallback = "payment.callback.refund"
)

// A Callback is what a provider sends.
type Callback struct {
	EventType     string `json:"eventType"`
	OutTradeNo    string `json:"outTradeNo"`
	TransactionID string `json:"transactionId"`
	TradeStatus   string `json:"tradeStatus"` // "success" if money has moved
	Amount        int64  `json:"amount"`      // in cents
	Currency      string `json:"currency"`
}

// CallbackProcessed is the event.
type CallbackProcessed struct {
	CallbackLogID string `json:"callbackLogId"`
	OrderID       string `json:"orderId"`
	Provider      string `json:"provider"`
	Callback
	CallbackStatus string    `json:"callbackStatus"`
	TraceID        string    `json:"traceId"`
	ProcessedAt    time.Time `json:"processedAt"`
}

// ErrSignature: the callback does not come from the provider.
var ErrSignature = errors.New("cashier: the callback's signature is wrong")

// Sign is how a provider signs a callback: HMAC-SHA256 in hex.
func Sign(secret string, body []byte) string {
	h := hmac.New(sha256.New, []byte(secret))
	h.Write(body)
	return hex.EncodeToString(h.Sum(nil))
}

// Receive takes a callback and returns what became of it. It keeps a log of each one. An event is written only if the money was settled.
func (s *Service) Receive(ctx context.Context, provider, signature string, body []byte) (outcome string, err error) {
	var c Callback
	outcome = "received"
	secret, known := s.Secrets[provider]
	switch {
	case !known || !hmac.Equal([]byte(Sign(secret, body)), []byte(signature)):
		outcome = "bad-signature"
		err = ErrSignature
	case json.Unmarshal(body, &c) != nil:
		outcome = "unreadable"
	}
	// In a transaction of its own: the log stays if the rest fails.
	var log string
	if failed := s.DB.QueryRow(ctx, `insert into cashier.callback_log (provider, body, outcome) values ($1, $2, $3) returning id`,
		provider, body, outcome).Scan(&log); failed != nil || outcome != "received" {
		return outcome, errors.Join(err, failed)
	}
	err = outbox.New(s.DB).InTx(ctx, func(ctx context.Context, tx pgx.Tx) error {
		if outcome, err = s.process(ctx, tx, log, provider, c); err != nil {
			return err
		}
		_, err = tx.Exec(ctx, `update cashier.callback_log set outcome = $2 where id = $1`, log, outcome)
		return err
	})
	return outcome, err
}

func (s *Service) process(ctx context.Context, tx pgx.Tx, log, provider string, c Callback) (outcome string, err error) {
	o, err := lock(ctx, tx, "out_trade_no", c.OutTradeNo)
	switch {
	case errors.Is(err, pgx.ErrNoRows):
		return "unknown-order", nil
	case err != nil:
		return "", err
	case o.Provider != provider || o.Amount != c.Amount || o.Currency != c.Currency || c.TransactionID == "" || c.TradeStatus != "success":
		return Refused, nil
	}
	kind, ok := map[string]string{Notify: Payment, RefundCallback: Refund}[c.EventType]
	if !ok {
		return Refused, nil
	}
	outcome, _, err = s.Settle(ctx, tx, &o, Transaction{Kind: kind, TransactionID: c.TransactionID})
	if err != nil || outcome == Refused {
		return outcome, err
	}
	event := mesh.Event{Consumer: "cashier-payment-callback", Type: c.EventType, AggregateType: "payment-order", AggregateID: o.ID}
	event.Trace(ctx)
	event.Headers = map[string]string{"sourceType": "cashier.payment.notify", "traceId": event.TraceID}
	event.Payload, err = json.Marshal(CallbackProcessed{CallbackLogID: log, OrderID: o.ID, Provider: provider, Callback: c,
		CallbackStatus: "processed", TraceID: event.TraceID, ProcessedAt: time.Now().UTC()})
	if err != nil {
		return "", err
	}
	// A repeated callback has the same facts, hence the same event.
	facts := sha256.Sum256([]byte(strings.Join([]string{provider, c.OutTradeNo, c.TransactionID, c.TradeStatus}, "\n")))
	event.IdempotencyKey = mesh.Keyf("cashier-payment:callback:%s:%x", c.EventType, facts)
	_, err = outbox.New(nil).Write(ctx, tx, event)
	return outcome, err
}
