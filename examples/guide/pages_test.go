package guide

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/outbox/outboxtest"
	"jetmesh/saga"
	"jetmesh/saga/flow"
	"jetmesh/saga/sagatest"
)

var order = Order{ID: "O-1", Customer: "ada", Cents: 4200}

type shop struct {
	*outboxtest.Env
	t   *testing.T
	box outbox.Client[pgx.Tx]
}

func newShop(t *testing.T) shop {
	t.Parallel()
	env := outboxtest.New(t, outboxtest.Config{})
	return shop{env, t, outbox.New(env.Pool)}
}

func (s shop) check(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// commit calls one of the guide's functions in a transaction.
func (s shop) commit(fn func(context.Context, outbox.Client[pgx.Tx], pgx.Tx, Order) error, o Order) {
	s.t.Helper()
	s.check(s.box.InTx(s.t.Context(), func(ctx context.Context, tx pgx.Tx) error { return fn(ctx, s.box, tx, o) }))
}

func (s shop) value(query string) (got string) {
	s.t.Helper()
	s.check(s.Pool.QueryRow(s.t.Context(), `select coalesce((`+query+`)::text, '')`).Scan(&got))
	return got
}

func (s shop) want(query, want string) {
	s.t.Helper()
	if got := s.value(query); got != want {
		s.t.Errorf("%s: got %q, want %q", query, got, want)
	}
}

// await is want for what Settle does not wait for.
func (s shop) await(query, want string) {
	s.t.Helper()
	for end := time.Now().Add(s.Timeout); s.value(query) != want && time.Now().Before(end); {
		time.Sleep(10 * time.Millisecond)
	}
	s.want(query, want)
}

func TestRepeatedKeyPublishesOnceAndAWrittenEventReachesItsConsumer(t *testing.T) {
	s := newShop(t)
	s.Handle(mesh.Handle(PrintInvoice, func(context.Context, mesh.Delivery[Order]) error { return nil }))
	s.commit(AnnouncePayment, order)
	s.commit(AnnouncePayment, order)
	s.commit(RequestInvoice, order)
	s.Settle()
	s.RequirePublished(1, "order.paid")
	s.RequireHandled(s.RequireEvent(outbox.Filter{Consumer: "printer"}).ID)
}

type mailer struct{ keys sync.Map }

func (m *mailer) Send(_ context.Context, key, _, _ string) error {
	if _, retry := m.keys.LoadOrStore(key, true); !retry {
		return errors.New("no answer")
	}
	return nil
}

func TestRetryOfAMailHasTheSameKey(t *testing.T) {
	s := newShop(t)
	s.Handle(Confirmations(new(mailer)))
	s.Settle()
	id := outboxtest.Publish(s.Env, OrderPlaced, order.ID, order)
	s.Settle()
	s.RequireHandled(s.Copy(id, "mail"))
}

func TestShippingWaitsForThePaymentWithoutAnAttempt(t *testing.T) {
	s := newShop(t)
	s.Handle(Shipping(s.box))
	s.Settle()
	s.check(PlaceOrder(t.Context(), s.box, order))
	s.await(`select status from mesh.outbox`, "failed") // postponed
	_, err := s.Pool.Exec(t.Context(), `insert into payments values ('O-1', 4200)`)
	s.check(err)
	s.Settle()
	s.want(`select order_id from parcels`, "O-1")
	s.want(`select retry_count from mesh.outbox`, "0")
}

func TestViewGetsBothTypesInOrder(t *testing.T) {
	s := newShop(t)
	s.check(PlaceOrder(t.Context(), s.box, order))
	s.check(s.box.InTx(t.Context(), func(ctx context.Context, tx pgx.Tx) error {
		_, err := s.box.Publish(ctx, tx, OrderPaid.New(order.ID, order))
		return err
	}))
	s.Handle(OrderView(s.box)...)
	s.Settle()
	s.want(`select status from order_view`, "paid")
}

func TestEventsComeAtTheirTime(t *testing.T) {
	s := newShop(t)
	s.Handle(NightlyReport(s.box))
	s.commit(RemindTomorrow, order)
	s.commit(RemindTomorrow, Order{ID: "O-2"})
	for range 2 {
		s.check(s.box.InTx(t.Context(), func(ctx context.Context, tx pgx.Tx) error { return CancelReminder(ctx, s.box, tx, "O-2") }))
	}
	s.Settle()
	s.RequirePublished(0, "payment.overdue")
	s.Advance(25 * time.Hour)
	s.Settle()
	if got := s.RequirePublished(1, "payment.overdue")[0].AggregateID; got != order.ID {
		t.Errorf("%s is overdue, want %s", got, order.ID)
	}
	if len(s.Published("report.due")) == 0 {
		t.Error("no report is due after a day")
	}
}

func TestEachCustomerIsBilledUntilTheyLeave(t *testing.T) {
	s := newShop(t)
	s.check(s.box.InTx(t.Context(), func(ctx context.Context, tx pgx.Tx) error {
		return errors.Join(StartBilling(ctx, s.box, tx, "ada", "Europe/Berlin"), StartBilling(ctx, s.box, tx, "bob", "Asia/Tokyo"))
	}))
	s.check(s.box.InTx(t.Context(), func(ctx context.Context, tx pgx.Tx) error { return StopBilling(ctx, s.box, tx, "bob") }))
	s.Advance(32 * 24 * time.Hour)
	s.Settle()
	if got := s.value(`select string_agg(distinct headers ->> 'tenant', ' ') from mesh.topic_event`); got != "ada" {
		t.Errorf("invoices are due for %q, want ada", got)
	}
}

func TestLastEditIsAnnounced(t *testing.T) {
	s := newShop(t)
	s.check(s.box.InTx(t.Context(), func(ctx context.Context, tx pgx.Tx) error {
		return errors.Join(AnnounceEdit(ctx, s.box, tx, Order{ID: order.ID}), AnnounceEdit(ctx, s.box, tx, order))
	}))
	s.Advance(time.Minute)
	s.Settle()
	if got := outboxtest.Payload[Order](s.Env, s.RequirePublished(1, "order.edited")[0]); got != order {
		t.Errorf("got %+v, want %+v", got, order)
	}
}

func TestRevenueHasTheOrderAfterTheWait(t *testing.T) {
	s := newShop(t)
	s.Handle(Revenue(s.box)...)
	s.Settle()
	s.check(PayAndWait(t.Context(), s.box, order))
	s.want(`select cents from revenue`, "4200")
}

func TestRunHandlesEventsUntilItsContextEnds(t *testing.T) {
	env := outboxtest.New(t, outboxtest.Config{})
	s := shop{env, t, outbox.New(env.Pool)}
	t.Setenv("JETMESH_DATABASE_URL", env.DatabaseURL)
	t.Setenv("JETMESH_NATS_URL", env.NATSURL)
	s.check(PlaceOrder(t.Context(), s.box, order))
	s.Settle()
	s.Go(Run)
	s.await(`select points from members`, "42")
}

func TestBothVersionsAreBookedWithTax(t *testing.T) {
	s := newShop(t)
	var sum atomic.Int64
	s.Handle(Bookkeeping(func(_ string, cents int64) error { sum.Add(cents); return nil })...)
	outboxtest.Publish(s.Env, OrderPlaced, "O-1", Order{Cents: 100})
	outboxtest.Publish(s.Env, OrderPlacedV2, "O-2", Total{Cents: 240})
	s.Settle()
	if got := sum.Load(); got != 360 {
		t.Errorf("booked %d cents, want 360", got)
	}
}

type cards struct{ charges atomic.Int32 }

func (c *cards) Charge(_ context.Context, _ string, cents int64) (string, error) {
	if cents == 0 {
		return "", ErrDeclined
	}
	c.charges.Add(1)
	return "R-1", nil
}

func (c *cards) Refund(context.Context, string) error { c.charges.Add(-1); return nil }

func TestOnlyTheStoredSaleStaysCharged(t *testing.T) {
	s, provider := newShop(t), new(cards)
	x, err := NewExecutor(s.Pool, provider)
	s.check(err)
	sagas := sagatest.Of(t, s.Env, x)
	for range 2 {
		if receipt, err := Sell(t.Context(), x, "request-1", order); receipt != "R-1" || err != nil {
			t.Fatalf("got %q, %v; want R-1", receipt, err)
		}
	}
	if _, err := Sell(t.Context(), x, "request-2", order); err == nil {
		t.Error("the order was sold twice")
	}
	if _, err := Sell(t.Context(), x, "request-3", Order{ID: "O-2"}); !saga.IsNotApplied(err) {
		t.Errorf("got %v, want a refusal", err)
	}
	sagas.Settle()
	if got := provider.charges.Load(); got != 1 {
		t.Errorf("%d charges remain, want 1", got)
	}
}

func TestOrdersAreShippedRefusedAndCancelled(t *testing.T) {
	s := newShop(t)
	s.Handle(Payments(s.box)...)
	flows := sagatest.RunFlows(t, s.Env, Fulfilment(s.box))
	for _, o := range []Order{order, {ID: "O-2", Cents: 200_000}, {ID: "O-3", Cents: 100}} {
		s.check(Checkout(t.Context(), s.box, o))
	}
	flows.Settle()
	outboxtest.Publish(s.Env, ParcelShipped, order.ID, struct{}{})
	s.check(CancelOrder(t.Context(), s.box, "O-3"))
	flows.Settle()
	s.want(`select string_agg(status, ', ' order by id) from orders`, "shipped, cancelled: over the limit, cancelled: the customer asked")
	s.want(`select order_id from payments`, order.ID)
	s.want(`select max(receipt) from orders`, "R-O-1")
	if err := CancelOrder(t.Context(), s.box, order.ID); !errors.Is(err, flow.ErrTooLate) {
		t.Errorf("got %v, want ErrTooLate", err)
	}
}

func TestReceiverRefusesAnUnsignedRequest(t *testing.T) {
	t.Parallel()
	w := httptest.NewRecorder()
	Receiver("secret", func(string, []byte) error { t.Error("the request was stored"); return nil })(w, httptest.NewRequest("POST", "/", strings.NewReader("{}")))
	if w.Code != http.StatusUnauthorized {
		t.Errorf("got status %d, want 401", w.Code)
	}
}
