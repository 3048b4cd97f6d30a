//go:build full

package guide

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/outbox/outboxtest"
	"jetmesh/saga/flow"
	"jetmesh/saga/sagatest"
)

func (s shop) exec(statements string) {
	s.t.Helper()
	_, err := s.Pool.Exec(s.t.Context(), statements)
	s.check(err)
}

// A market runs everything but the sellers' service.
type market struct{ shop }

func newMarket(t *testing.T) market {
	t.Parallel()
	env := outboxtest.New(t, outboxtest.Config{FailOnAdvice: true})
	m := market{shop{env, t, outbox.New(env.Pool)}}
	m.exec(JobTables + ";" + SellerTables + `; insert into sellers values ('ada'), ('bob'), ('cy')`)
	m.Handle(Marketplace(m.box)...)
	m.Handle(Payments(m.box)...)
	return m
}

func (m market) order(id string, cents int64, sellers ...string) {
	m.t.Helper()
	var cart Cart
	for _, seller := range sellers {
		cart.Parts = append(cart.Parts, Part{ID: id + "/" + seller, Seller: seller, Cents: cents})
	}
	m.check(m.box.InTx(m.t.Context(), func(ctx context.Context, tx pgx.Tx) error {
		return flow.New(m.box, Parent).Start(ctx, tx, id, cart)
	}))
}

func (m market) cancel(id string) error {
	return m.box.InTx(m.t.Context(), func(ctx context.Context, tx pgx.Tx) error {
		return flow.New(m.box, Parent).Cancel(ctx, tx, id, "the customer asked")
	})
}

func (m market) wantParent(id string, state flow.State) {
	m.t.Helper()
	f, err := flow.New(m.box, Parent).Get(m.t.Context(), id)
	if err != nil || f.State != state {
		m.t.Fatalf("got %+v, %v; want %s to be %s", f, err, id, state)
	}
}

func (m market) wantLedger(balances, paid string) {
	m.t.Helper()
	m.want(`select string_agg(balance::text, ' ' order by name) from sellers`, balances)
	m.want(`select coalesce(sum(cents), 0) from payments`, paid)
}

// sellersWithout runs the sellers' service, which exhausts all events of one part until speak is called.
func (m market) sellersWithout(silent string) (speak func()) {
	var back atomic.Bool
	m.Use(func(ctx context.Context, d mesh.Delivery[[]byte], next func(context.Context) error) error {
		if d.Consumer == "sellers" && d.AggregateID == silent && !back.Load() {
			return mesh.Permanent(errors.New("down"))
		}
		return next(ctx)
	})
	m.Handle(Sellers(m.box)...)
	return func() {
		back.Store(true)
		for _, e := range m.Events(outbox.Filter{Consumer: "sellers", AggregateID: silent}) {
			m.Replay(e.ID)
		}
		m.Settle()
	}
}

func TestCustomerPaysForThePartsThatSucceed(t *testing.T) {
	m := newMarket(t)
	m.Handle(Sellers(m.box)...)
	m.order("O-1", 100, "ada", "bob", "cy")
	m.order("O-2", 10, "ada", "nobody", "cy")
	m.order("O-3", 1, "nobody")
	m.order("O-4", 1)
	m.order("O-5", 60_000, "ada", "bob", "nobody") // the payment is refused when the children have ended
	m.Settle()
	m.Advance(3 * sellerTime)
	m.Settle()
	for _, id := range []string{"O-1", "O-2", "O-3", "O-4"} {
		m.wantParent(id, flow.Done)
	}
	m.wantParent("O-5", flow.Undone)
	m.wantLedger("110 100 110", "320")
}

func TestParentGoesOnWithoutASellerThatAnswersNeitherRequestNorUndo(t *testing.T) {
	m := newMarket(t)
	speak := m.sellersWithout("O-1/bob")
	m.order("O-1", 100, "ada", "bob", "cy")
	m.Settle()
	m.wantParent("O-1", flow.Running)
	m.Advance(sellerTime)
	m.Settle()
	m.wantParent("O-1", flow.Done)
	speak()
	m.wantLedger("100 0 100", "200")
	m.want(`select remaining from jobs`, "0")
}

// A child that an operator resolves runs neither Done nor Undone, and is purged later.
func TestParentEndsWithoutAChildThatNeverCountsItself(t *testing.T) {
	m := newMarket(t)
	m.sellersWithout("O-1/bob")
	m.order("O-1", 100, "ada", "bob")
	m.Settle()
	m.exec(`delete from mesh.flow where aggregate_id = 'O-1/bob'`)
	m.Advance(sellerTime)
	m.Settle()
	m.wantParent("O-1", flow.Done)
	m.wantLedger("100 0 0", "100")
}

func TestParentIsUndoneWithoutAChildThatNeverCountsItself(t *testing.T) {
	m := newMarket(t)
	m.sellersWithout("O-1/bob")
	m.order("O-1", 100, "ada", "bob")
	m.Settle()
	m.exec(`delete from mesh.flow where aggregate_id = 'O-1/bob'`)
	m.check(m.cancel("O-1"))
	m.Settle()
	m.wantParent("O-1", flow.Undone)
	m.wantLedger("0 0 0", "0")
}

func TestCancelledParentUndoesRunningAndFinishedChildren(t *testing.T) {
	m := newMarket(t)
	speak := m.sellersWithout("O-1/bob")
	m.order("O-1", 100, "ada", "bob", "nobody")
	m.Settle()
	m.wantLedger("100 0 0", "0")
	m.check(m.cancel("O-1"))
	m.Settle()
	m.wantParent("O-1", flow.Undone)
	speak()
	m.wantLedger("0 0 0", "0")
	m.RequireHandled(m.RequireEvent(outbox.Filter{Type: JobEnded.Type}).ID)
}

func TestLedgerIsExactWhenCancellationsRaceWithTheChildren(t *testing.T) {
	m := newMarket(t)
	m.Handle(Sellers(m.box)...)
	m.Settle()
	const orders = 40
	kept := orders
	for i := range orders {
		m.order(fmt.Sprint("O-", i), 1, "ada", "bob", "cy")
	}
	for i := 0; i < orders; i += 2 {
		// Each cancellation comes at a later stage of the work.
		m.await(fmt.Sprintf(`select count(ok) >= %d from items`, i), "true")
		switch err := m.cancel(fmt.Sprint("O-", i)); {
		case err == nil:
			kept--
		case !errors.Is(err, flow.ErrTooLate):
			t.Fatal(err)
		}
	}
	m.Settle()
	m.wantLedger(fmt.Sprint(kept, kept, kept), fmt.Sprint(3*kept))
	m.want(`select count(*) from mesh.outbox where retry_count > 0`, "0") // as after a deadlock
	m.want(`select count(*) from jobs where remaining <> 0`, "0")
}

func TestLedgerIsExactWhenEachEventRunsAgainAfterItsCommit(t *testing.T) {
	m := newMarket(t)
	var committed sync.Map
	m.Use(func(ctx context.Context, d mesh.Delivery[[]byte], next func(context.Context) error) error {
		if err := next(ctx); err != nil {
			return err
		}
		if _, again := committed.LoadOrStore(d.ID, true); !again {
			return errors.New("died before the ack")
		}
		return nil
	})
	m.Handle(Sellers(m.box)...)
	m.order("O-1", 100, "ada", "bob", "nobody")
	m.order("O-2", 60_000, "ada", "cy") // its payment is refused
	m.Advance(sellerTime)
	m.Settle()
	m.wantParent("O-1", flow.Done)
	m.wantParent("O-2", flow.Undone)
	m.wantLedger("100 100 0", "200")
}

func TestBulkWorkAnswersWhenItsLastItemHasEnded(t *testing.T) {
	m := newMarket(t)
	m.exec(`update sellers set balance = 700 where name <> 'bob'; insert into sellers select n, 500 from generate_series(1, 100) n`)
	m.Handle(Fees(m.box)...)
	flows := sagatest.RunFlows(t, m.Env, flow.New(m.box, MonthEnd))
	flows.Start("2027-01", Outcome{})
	if got := flows.Require("2027-01", flow.Done).Data.Failed; !slices.Equal(got, []string{"bob"}) {
		t.Errorf("the fee has failed for %q, want bob", got)
	}
	m.want(`select sum(balance) from sellers`, "400")
}

func TestFillNeverOverwritesAnEvent(t *testing.T) {
	s := newShop(t)
	s.exec(CatalogTables + `; insert into products select lpad(n::text, 3, '0'), 'old' from generate_series(1, 520) n`)
	s.Handle(Search(s.box), ProductPages(s.box))
	change := func(p Product) { outboxtest.Publish(s.Env, ProductChanged, p.ID, p) }

	// The table keeps the old state, as if each page was read just before these changes.
	change(Product{ID: "001", Title: "new"})
	change(Product{ID: "510", Deleted: true})
	s.Settle()
	for range 2 {
		s.check(StartFill(t.Context(), s.box, "search"))
	}
	s.Advance(time.Minute)
	change(Product{ID: "002", Title: "new"})
	s.Settle()

	s.want(`select count(*) from search where title = 'old'`, "517")
	s.want(`select string_agg(id, ' ' order by id) from search where title = 'new'`, "001 002")
	s.want(`select id from search where deleted`, "510")
	s.RequireEvents(6, outbox.Filter{Type: SendPage.Type})
}

func TestFlowChoosesItsSteps(t *testing.T) {
	s := newShop(t)
	flows := sagatest.RunFlows(t, s.Env, flow.New(s.box, Pay))
	flows.Start("small", Basket{Cents: 100})
	sagatest.Reply(flows, "small", CollectPayment, "R-1")
	flows.Require("small", flow.Done)
	for id, approved := range map[string]bool{"approved": true, "rejected": false} {
		flows.Start(id, Basket{Cents: 60_000, OnAccount: true})
		flows.RequireWaiting(id, Reviewed.Type)
		outboxtest.Publish(s.Env, Reviewed, id, Review{approved})
	}
	flows.Settle()
	flows.Require("rejected", flow.Undone)
	sagatest.Reply(flows, "approved", SendBill, flow.None{})
	flows.Require("approved", flow.Done)
}

// A forgetfulBank has forgotten each key by the next call, and loses its answers.
type forgetfulBank struct{ transfers atomic.Int32 }

func (b *forgetfulBank) Transfer(context.Context, string, string, int64) error {
	b.transfers.Add(1)
	return errors.New("no answer")
}

func (b *forgetfulBank) HasTransfer(context.Context, string) (bool, error) {
	return b.transfers.Load() > 0, nil
}

func TestLateRetryDoesNotPayTwice(t *testing.T) {
	s, bank := newShop(t), new(forgetfulBank)
	s.Handle(Payouts(bank))
	s.Settle()
	id := outboxtest.Publish(s.Env, PayoutDue, "ada", Payment{100})
	s.Settle()
	s.RequireHandled(s.Copy(id, "payouts"))
	if got := bank.transfers.Load(); got != 1 {
		t.Errorf("the bank has made %d transfers, want 1", got)
	}
}

func TestStaleLoginCodeIsNotSent(t *testing.T) {
	s, mails := newShop(t), new(mailer)
	s.Handle(LoginCodes(mails))
	old := SendLoginCode.New("ada", LoginCode{"ada", "1234"})
	old.Time = time.Now().Add(-time.Hour)
	stale, fresh := s.Write(old), s.Write(SendLoginCode.New("bob", LoginCode{"bob", "5678"}))
	s.Settle()
	for id, want := range map[string]bool{stale: false, fresh: true} {
		s.RequireHandled(id)
		if _, sent := mails.keys.Load(id); sent != want {
			t.Errorf("the code of event %s was sent: %t, want %t", id, sent, want)
		}
	}
}
