package cashier

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"

	"github.com/jackc/pgx/v5"

	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga/command"
)

// A Trade is a provider's answer.
type Trade struct {
	TransactionID string
	Status        string // "success" if it is paid
}

// A Compensation says which pending orders to ask the providers about: one, or the oldest ones. An operator sends it by HTTP, or as the
// payload of a command.
type Compensation struct {
	OutTradeNo       string `json:"outTradeNo,omitempty"`
	Limit            uint16 `json:"limit,omitempty"`            // default 100
	OlderThanMinutes uint16 `json:"olderThanMinutes,omitempty"` // default 10
	TraceID          string `json:"traceId,omitempty"`
}

// Compensated is what came of it. Failed says why, by OutTradeNo.
type Compensated struct {
	Checked int               `json:"checked"`
	Settled int               `json:"settled"`
	Failed  map[string]string `json:"failed"`
}

// Compensate settles pending orders whose callback was lost. It may be repeated: an order that is settled is not pending any more.
func (s *Service) Compensate(ctx context.Context, c Compensation) (Compensated, error) {
	if c.TraceID != "" {
		ctx = mesh.WithTraceID(ctx, c.TraceID)
	}
	rows, _ := s.DB.Query(ctx, `
		select `+columns+` from cashier.payment_order
		where $1 = '' and status = 'pending' and created_at <= now() - make_interval(mins => $2) or out_trade_no = $1
		order by created_at limit $3`, c.OutTradeNo, cmp.Or(c.OlderThanMinutes, 10), cmp.Or(c.Limit, 100))
	orders, err := pgx.CollectRows(rows, pgx.RowToStructByName[Order])
	if err == nil && len(orders) == 0 && c.OutTradeNo != "" {
		err = fmt.Errorf("cashier: order %s: %w", c.OutTradeNo, pgx.ErrNoRows)
	}
	result := Compensated{Checked: len(orders), Failed: map[string]string{}}
	for _, o := range orders {
		if o.Status != Pending {
			continue
		}
		settled, err := s.sync(ctx, o)
		if err != nil {
			result.Failed[o.OutTradeNo] = err.Error()
		} else if settled {
			result.Settled++
		}
	}
	return result, err
}

// ServeHTTP answers POST /api/v1/admin/cashier/payment-compensations. Put it behind what knows your operators.
func (s *Service) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var c Compensation
	if err := json.NewDecoder(r.Body).Decode(&c); err != nil {
		http.Error(w, err.Error(), http.StatusUnprocessableEntity)
		return
	}
	result, err := s.Compensate(r.Context(), c)
	switch {
	case errors.Is(err, pgx.ErrNoRows):
		http.Error(w, err.Error(), http.StatusNotFound)
	case err != nil:
		http.Error(w, err.Error(), http.StatusInternalServerError)
	default:
		w.Header().Set("Content-Type", "application/json")
		json.NewEncoder(w).Encode(result)
	}
}

// sync asks the provider about an order.
func (s *Service) sync(ctx context.Context, o Order) (settled bool, err error) {
	trade, err := s.Query(ctx, o)
	if err != nil || trade.Status != "success" {
		return false, err
	}
	err = outbox.New(s.DB).InTx(ctx, func(ctx context.Context, tx pgx.Tx) error {
		o, err := Lock(ctx, tx, o.ID)
		if err != nil {
			return err
		}
		outcome, _, err := s.Settle(ctx, tx, &o, Transaction{Kind: Payment, TransactionID: trade.TransactionID, Synced: true})
		if err == nil && outcome == Refused {
			err = fmt.Errorf("cashier: order %s cannot take transaction %s", o.OutTradeNo, trade.TransactionID)
		}
		settled = outcome == Settled
		return err
	})
	return settled, err
}

// Commands are the handlers of compensation commands.
func (s *Service) Commands() []command.Handler {
	return []command.Handler{
		command.On("cashier-payment", "cashier.payment.compensate-pending-orders", func(ctx context.Context, d command.Delivery[Compensation]) error {
			result, err := s.Compensate(ctx, d.Data) // ctx has the command's trace id
			switch {
			case errors.Is(err, pgx.ErrNoRows):
				err = mesh.Permanent(err)
			case err == nil && len(result.Failed) > 0:
				err = fmt.Errorf("cashier: %d of %d orders failed: %v", len(result.Failed), result.Checked, result.Failed)
			}
			return err
		}),
	}
}
