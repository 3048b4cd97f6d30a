//go:build full

package platform_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/examples/platform/blog"
	"jetmesh/examples/platform/bridge"
	"jetmesh/examples/platform/forum"
	"jetmesh/examples/platform/mall"
	"jetmesh/examples/platform/money"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga/command"
)

func (a *app) order(no string) mall.Order {
	a.t.Helper()
	a.must(a.Mall.AddProduct(a.t.Context(), "tea", 250, 10))
	o, err := a.Mall.Place(a.t.Context(), no, "ada", "tea", 2)
	a.must(err)
	return o
}

func (a *app) pay(o mall.Order) {
	a.t.Helper()
	a.must(pgx.BeginFunc(a.t.Context(), a.Pool, func(tx pgx.Tx) error {
		return a.Mall.Pay(a.t.Context(), tx, o.ID, mall.Payment{Reason: "payment-success", Transaction: "T-1", Provider: "wallet", Gateway: "web"})
	}))
}

func hearMall(a *app) {
	a.Mall.OnOrder = append(a.Mall.OnOrder, hear[mall.OrderStatusChanged](a))
	a.Mall.OnAfterSale = append(a.Mall.OnAfterSale, hear[mall.AfterSaleStatusChanged](a))
}

func TestPaidOrderIsToldOnce(t *testing.T) {
	t.Parallel()
	a := start(t, hearMall)
	o := a.order("N-1")
	a.pay(o)
	a.pay(o) // unchanged: neither an event nor a listener
	events := a.settled("mall-order-status")
	if len(events) != 1 || len(a.hearings()) != 1 {
		t.Fatalf("%d events, heard %+v", len(events), a.hearings())
	}
	a.same("event", text(events[0]), `mall-order-status mall.order.status-changed mall-order O-1
mall-order:status:O-1:pending:paid:payment-success:v2
{"orderNo":"N-1","sourceType":"mall.order.status"}
{"orderId":"O-1","orderNo":"N-1","userId":"ada","previousStatus":"pending","currentStatus":"paid","reason":"payment-success",`+
		`"paymentStatus":"success","paymentTransaction":"T-1","provider":"wallet","gateway":"web","version":2,"occurredAt":T}`)
	if got := a.hearings()[0].(mall.OrderStatusChanged); got.OrderID != o.ID || got.CurrentStatus != mall.Paid || got.Version != 2 {
		t.Errorf("heard %+v", got)
	}
}

// Operators replay what failed: the listeners hear of it again.
func TestReplayRunsTheListeners(t *testing.T) {
	t.Parallel()
	var mended atomic.Bool
	a := start(t, func(a *app) {
		breakOrHear(a, &a.Mall.OnOrder, &mended)
		breakOrHear(a, &a.Mall.OnAfterSale, &mended)
		breakOrHear(a, &a.Blog.OnArticle, &mended)
		breakOrHear(a, &a.Forum.OnReport, &mended)
		breakOrHear(a, &a.Audit.OnEvent, &mended)
	})
	o := a.order("N-1")
	a.pay(o)
	_, err := a.Mall.SendBack(t.Context(), "R-1", o.ID, "damaged", "")
	a.must(err,
		a.Blog.SetStatus(t.Context(), blog.StatusChange{ArticleID: a.article(), Status: blog.Published}),
		a.Forum.Decide(t.Context(), forum.Decision{ReportID: a.report(), Status: forum.Accepted, OperatorID: "bob"}))
	_, _, err = money.Move(t.Context(), a.Pool, money.Movement{IdempotencyKey: "K-1", UserID: "ada", AssetCode: "EUR", AmountDelta: 1})
	a.must(err)
	a.AwaitCount(outbox.StatusFailed, 5)

	mended.Store(true)
	page, err := outbox.List(t.Context(), a.Pool, outbox.Filter{Status: outbox.StatusFailed}, 0, "")
	a.must(err)
	for _, row := range page.Items {
		_, err := (&outbox.Operator{DB: a.Pool, Mesh: a.commands.Mesh}).Replay(t.Context(), row.ID, outbox.Action{By: "bob", Reason: "mended"})
		a.must(err)
	}
	a.AwaitCount(outbox.StatusDispatched, 5)
	heard := make(map[string]int)
	for _, e := range a.hearings() {
		heard[fmt.Sprintf("%T", e)]++
	}
	want := map[string]int{"mall.OrderStatusChanged": 1, "mall.AfterSaleStatusChanged": 1, "blog.ArticleStatusChanged": 1, "forum.ReportStatusChanged": 1, fmt.Sprintf("%T", mesh.Event{}): 1}
	if !maps.Equal(heard, want) {
		t.Errorf("heard %v, want %v", heard, want)
	}
}

func breakOrHear[T any](a *app, l *bridge.Listeners[T], mended *atomic.Bool) {
	*l = append(*l, func(ctx context.Context, tx pgx.Tx, event T) error {
		if !mended.Load() {
			return mesh.Permanent(errors.New("the listener is broken"))
		}
		return hear[T](a)(ctx, tx, event)
	})
}

func TestSecondCancellationIsAnEventOfItsOwn(t *testing.T) {
	t.Parallel()
	a := start(t)
	o := a.order("N-1")
	for range 2 {
		a.must(a.Mall.Cancel(t.Context(), o.ID, "customer"), a.Mall.Cancel(t.Context(), o.ID, "customer"))
		a.must(a.Mall.Reopen(t.Context(), o.ID, "customer"))
	}
	a.must(a.Mall.Cancel(t.Context(), o.ID, "Größe passt nicht: "+strings.Repeat("zu klein ", 20)))
	keys := a.keys("mall-order-status")
	free := "mall-order:status:O-1:pending:cancelled:Gr:"
	a.same("keys", keys[:strings.LastIndexByte(keys, ':')+1], `mall-order:status:O-1:pending:cancelled:customer:v2
mall-order:status:O-1:cancelled:pending:customer:v3
mall-order:status:O-1:pending:cancelled:customer:v4
mall-order:status:O-1:cancelled:pending:customer:v5
`+free)
	if n := a.number(`select stock from mall.product`); n != 10 {
		t.Errorf("%d in stock, want all 10 back", n)
	}
}

func TestSameSnapshotReusesTheEvent(t *testing.T) {
	t.Parallel()
	a := start(t, hearMall)
	o := a.order("N-1")
	for range 2 {
		a.must(a.Mall.Cancel(t.Context(), o.ID, "customer"))
		// As after a restored backup: the same change of the same version happens again.
		_, err := a.Pool.Exec(t.Context(), `update mall.orders set status = 'pending', version = 1`)
		a.must(err)
	}
	a.same("keys", a.keys("mall-order-status"), "mall-order:status:O-1:pending:cancelled:customer:v2")
	if n := len(a.hearings()); n != 1 {
		t.Errorf("listeners were told %d times", n)
	}
}

func TestEachStepOfAnAfterSaleIsTold(t *testing.T) {
	t.Parallel()
	a := start(t, hearMall)
	o := a.order("N-1")
	if _, err := a.Mall.SendBack(t.Context(), "R-1", o.ID, "damaged", ""); !errors.Is(err, mall.ErrStatus) {
		t.Errorf("an unpaid order is sent back: %v", err)
	}
	a.pay(o)
	s, err := a.Mall.SendBack(t.Context(), "R-1", o.ID, "damaged", "The cup is broken.")
	a.must(err)
	if again, err := a.Mall.SendBack(t.Context(), "R-1", o.ID, "damaged", ""); err != nil || again != s {
		t.Errorf("the same request: %+v, %v, want %+v", again, err, s)
	}
	if _, err := a.Mall.SendBack(t.Context(), "R-2", o.ID, "damaged", ""); !errors.Is(err, mall.ErrStatus) {
		t.Errorf("another request for the same order: %v", err)
	}
	steps := []mall.Step{mall.Reject, mall.Appeal, mall.Reject, mall.Appeal, mall.Approve, mall.Receive, mall.Refund}
	for _, step := range steps {
		a.must(a.Mall.Advance(t.Context(), s.ID, step, "checked", ""), a.Mall.Advance(t.Context(), s.ID, step, "checked", ""))
	}
	if err := a.Mall.Advance(t.Context(), s.ID, mall.Close, "checked", ""); !errors.Is(err, mall.ErrStatus) {
		t.Errorf("a refunded one is closed: %v", err)
	}
	a.same("keys", a.keys("mall-after-sale-status"), `mall-after-sale:status:AS-2:none:requested:none:none:damaged:v1
mall-after-sale:status:AS-2:requested:rejected:none:none:checked:v2
mall-after-sale:status:AS-2:rejected:requested:none:none:checked:v3
mall-after-sale:status:AS-2:requested:rejected:none:none:checked:v4
mall-after-sale:status:AS-2:rejected:requested:none:none:checked:v5
mall-after-sale:status:AS-2:requested:approved:pending:awaited:checked:v6
mall-after-sale:status:AS-2:approved:returned:pending:received:checked:v7
mall-after-sale:status:AS-2:returned:refunded:success:received:checked:v8`)
	a.same("event", text(a.settled("mall-after-sale-status")[0]), `mall-after-sale-status mall.after-sale.status-changed mall-after-sale AS-2
mall-after-sale:status:AS-2:none:requested:none:none:damaged:v1
{"afterSaleNo":"R-1","sourceType":"mall.after-sale.status"}
{"afterSaleId":"AS-2","afterSaleNo":"R-1","orderId":"O-1","userId":"ada","previousStatus":"none","currentStatus":"requested",`+
		`"refundStatus":"none","returnStatus":"none","reason":"damaged","remark":"The cup is broken.","version":1,"occurredAt":T}`)
	if n := len(a.hearings()); n != 1+1+len(steps) {
		t.Errorf("listeners were told %d times", n)
	}
	if n := a.number(`select stock from mall.product`); n != 10 {
		t.Errorf("%d in stock, want all 10 back", n)
	}
}

func TestExpiredOrdersAreReleasedByCommand(t *testing.T) {
	t.Parallel()
	a := start(t, func(a *app) { a.Mall.Zone = time.FixedZone("", 2*3600) })
	expire := func(no, at string) (id string) {
		id = a.order(no).ID
		_, err := a.Pool.Exec(t.Context(), `update mall.orders set expires_at = $2 where id = $1`, id, at)
		a.must(err)
		return id
	}
	a.order("N-0") // has time left, whatever a command says
	paid := a.order("N-1")
	a.pay(paid)
	expire("N-2", "2026-06-03T08:00:00Z")
	expire("N-3", "2026-06-03T08:10:00Z")
	expire("N-4", "2026-06-03T09:00:00Z")
	for _, c := range []struct {
		payload, failure string
		left             int64 // of the 4 pending ones
	}{
		{`{"expiredBefore":"2026-06-03T09:59:59"}`, "", 4},
		{`{"expiredBefore":"2026-06-03T10:15:30","limit":1}`, "", 3},
		{`{"expiredBefore":"2026-06-03T10:15:30"}`, "", 2},
		{`{"expiredBefore":"yesterday"}`, "expiredBefore", 2},
		{`{"limit":-1}`, "limit", 2},
		{`{"expiredBefore":"2999-01-01T00:00:00"}`, "", 1},
		{`{}`, "", 1},
	} {
		got := a.run("mall", "mall.order.release-expired-pending", "all", c.payload)
		if (got.Status == command.StatusSucceeded) != (c.failure == "") || !strings.Contains(got.ErrorMessage, c.failure) || got.RetryCount > 1 {
			t.Errorf("%s: %s after %d retries, %s", c.payload, got.Status, got.RetryCount, got.ErrorMessage)
		}
		if n := a.number(`select count(*) from mall.orders where status = 'pending'`); n != c.left {
			t.Errorf("%s: %d left, want %d", c.payload, n, c.left)
		}
	}
	if keys := a.keys("mall-order-status"); strings.Count(keys, ":pending:cancelled:expired:v2") != 3 {
		t.Error(keys)
	}
}

func TestOrderThatIsPaidAtTheLastMomentIsNotReleased(t *testing.T) {
	t.Parallel()
	a := start(t)
	late, expired := a.order("N-1"), a.order("N-2")
	_, err := a.Pool.Exec(t.Context(), `update mall.orders set expires_at = now() - case id when $1 then interval '2 hours' else '1 hour' end`, late.ID)
	a.must(err)
	tx, err := a.Pool.Begin(t.Context())
	a.must(err)
	a.must(a.Mall.Pay(t.Context(), tx, late.ID, mall.Payment{Reason: "payment-success", Transaction: "T-1"}))
	e, err := a.commands.Enqueue(t.Context(), command.Command{Consumer: "mall", Type: "mall.order.release-expired-pending", AggregateType: "mall-order",
		AggregateID: "all", Payload: []byte(`{}`)})
	a.must(err)
	a.awaitLock()
	a.must(tx.Commit(t.Context()))
	if got := a.ended(e.Command.ID); got.Status != command.StatusSucceeded || got.RetryCount != 0 {
		t.Errorf("%s after %d retries, %s", got.Status, got.RetryCount, got.ErrorMessage)
	}
	a.same("keys", a.keys("mall-order-status"), "mall-order:status:"+late.ID+":pending:paid:payment-success:v2\nmall-order:status:"+expired.ID+":pending:cancelled:expired:v2")
}
