package mall

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/mesh"
	"jetmesh/outbox"
)

// An AfterSale is a paid order that the customer sends back.
type AfterSale struct {
	ID           string
	AfterSaleNo  string // the customer's request, an idempotency key
	OrderID      string
	UserID       string
	Cents        int64 // to be refunded
	Status       string
	RefundStatus string
	ReturnStatus string
	Reason       string // a code such as "damaged"
	Remark       string // free text
	Version      int64
	UpdatedAt    time.Time
}

const afterSaleColumns = `id, after_sale_no, order_id, user_id, cents, status, refund_status, return_status, reason, remark, version, updated_at`

// AfterSaleTopic is published with each change of an after-sale's status.
var AfterSaleTopic = mesh.Topic[AfterSaleStatusChanged]{Type: "mall.after-sale.status-changed", AggregateType: "mall-after-sale"}

// AfterSaleStatusChanged is the event.
type AfterSaleStatusChanged struct {
	AfterSaleID    string    `json:"afterSaleId"`
	AfterSaleNo    string    `json:"afterSaleNo"`
	OrderID        string    `json:"orderId"`
	UserID         string    `json:"userId"`
	PreviousStatus string    `json:"previousStatus"`
	CurrentStatus  string    `json:"currentStatus"`
	RefundStatus   string    `json:"refundStatus"`
	ReturnStatus   string    `json:"returnStatus"`
	Reason         string    `json:"reason"`
	Remark         string    `json:"remark"`
	Version        int64     `json:"version"` // of the after-sale, after the change
	OccurredAt     time.Time `json:"occurredAt"`
}

// A Step takes an after-sale from one of some states to the next.
type Step struct {
	from                     []string
	status, refund, returned string
}

// The steps.
var (
	Approve = Step{[]string{"requested"}, "approved", "pending", "awaited"}
	Reject  = Step{[]string{"requested"}, "rejected", "none", "none"}
	Appeal  = Step{[]string{"rejected"}, "requested", "none", "none"}
	Close   = Step{[]string{"requested", "approved"}, "closed", "none", "none"}
	Receive = Step{[]string{"approved"}, "returned", "pending", "received"}
	Refund  = Step{[]string{"returned"}, "refunded", "success", "received"}
)

// SendBack asks for a refund of a paid order. A number that was used before gives back that after-sale.
func (s *Service) SendBack(ctx context.Context, afterSaleNo, order, reason, remark string) (a AfterSale, err error) {
	if err := mesh.ValidateKey(afterSaleNo); err != nil {
		return a, fmt.Errorf("mall: after-sale number: %w", err)
	}
	err = outbox.New(s.DB).InTx(ctx, func(ctx context.Context, tx pgx.Tx) error {
		tag, err := tx.Exec(ctx, `
			insert into mall.after_sale (after_sale_no, order_id, user_id, cents, reason, remark)
			select $1, id, user_id, cents, $3, $4 from mall.orders where id = $2 and status = 'paid'
			on conflict do nothing`, afterSaleNo, order, reason, remark)
		if err != nil {
			return err
		}
		rows, _ := tx.Query(ctx, `select `+afterSaleColumns+` from mall.after_sale where after_sale_no = $1 and order_id = $2`, afterSaleNo, order)
		all, err := pgx.CollectRows(rows, pgx.RowToStructByName[AfterSale])
		if err != nil {
			return err
		}
		if len(all) == 0 { // not paid, or sent back already
			return ErrStatus
		}
		a = all[0]
		if tag.RowsAffected() == 0 {
			return nil
		}
		return tell(ctx, tx, a, "none")
	})
	return a, err
}

// Advance does a step. If it was done already, nothing happens.
func (s *Service) Advance(ctx context.Context, id string, step Step, reason, remark string) error {
	return outbox.New(s.DB).InTx(ctx, func(ctx context.Context, tx pgx.Tx) error {
		rows, _ := tx.Query(ctx, `select `+afterSaleColumns+` from mall.after_sale where id = $1 for update`, id)
		a, err := pgx.CollectExactlyOneRow(rows, pgx.RowToStructByName[AfterSale])
		if err != nil {
			return fmt.Errorf("mall: after-sale %s: %w", id, err)
		}
		before := a.Status
		if before == step.status {
			return nil
		}
		if !slices.Contains(step.from, before) {
			return ErrStatus
		}
		rows, _ = tx.Query(ctx, `
			update mall.after_sale set status = $2, refund_status = $3, return_status = $4, reason = $5, remark = $6,
				version = version + 1, updated_at = now()
			where id = $1 returning `+afterSaleColumns, id, step.status, step.refund, step.returned, reason, remark)
		if a, err = pgx.CollectExactlyOneRow(rows, pgx.RowToStructByName[AfterSale]); err != nil {
			return err
		}
		switch a.Status {
		case Receive.status:
			_, err = tx.Exec(ctx, `
				update mall.product p set stock = stock + o.quantity from mall.orders o where o.id = $1 and p.id = o.product_id`, a.OrderID)
		case Refund.status:
			err = s.Refund(ctx, tx, a)
		}
		if err != nil {
			return err
		}
		return tell(ctx, tx, a, before)
	})
}

// tell publishes the event.
func tell(ctx context.Context, tx pgx.Tx, a AfterSale, before string) error {
	e := AfterSaleTopic.New(a.ID, AfterSaleStatusChanged{
		AfterSaleID: a.ID, AfterSaleNo: a.AfterSaleNo, OrderID: a.OrderID, UserID: a.UserID, PreviousStatus: before, CurrentStatus: a.Status,
		RefundStatus: a.RefundStatus, ReturnStatus: a.ReturnStatus, Reason: a.Reason, Remark: a.Remark, Version: a.Version, OccurredAt: a.UpdatedAt,
	})
	e.IdempotencyKey = mesh.Keyf("mall-after-sale:status:%s:%s:%s:%s:%s:%s:v%d",
		a.ID, before, a.Status, a.RefundStatus, a.ReturnStatus, a.Reason, a.Version)
	e.Headers = map[string]string{"sourceType": "mall.after-sale.status", "afterSaleNo": a.AfterSaleNo}
	_, err := box.Publish(ctx, tx, e)
	return err
}

// box needs no database, since it writes only in its callers' transactions.
var box = outbox.New(nil)
