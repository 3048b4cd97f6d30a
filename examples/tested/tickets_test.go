package tested

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"

	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/outbox/outboxtest"
	"jetmesh/saga"
	"jetmesh/saga/sagatest"
)

func TestMain(m *testing.M) { outboxtest.Main(m, outboxtest.SQL(Tables)) }

func TestMailIsExhaustedWhileItsServerIsDown(t *testing.T) {
	t.Parallel()
	env := outboxtest.New(t, outboxtest.Config{})
	env.Handle(Mail(func(Ticket) error { return errors.New("connection refused") }))
	id := env.Write(mesh.Event{Consumer: "mail", Type: "ticket.sold", Payload: []byte(`{"seat":"A1","buyer":"ada"}`)})
	env.Settle()
	env.RequireExhausted(id, "connection refused")
}

func TestSecondBuyerOfASeatIsRefundedAndGetsNoMail(t *testing.T) {
	t.Parallel()
	env, bank := outboxtest.New(t, outboxtest.Config{}), new(fakeBank)
	env.Handle(Mail(func(Ticket) error { return nil }))
	sagas := sagatest.New(t, env, saga.Config{Actions: Actions(bank)})

	if err := Sell(t.Context(), sagas.Executor, Ticket{"A1", "first@example.com"}); err != nil {
		t.Fatal(err)
	}
	if err := Sell(t.Context(), sagas.Executor, Ticket{"A1", "second@example.com"}); err == nil {
		t.Fatal("the seat was sold twice")
	}
	sagas.Settle()

	sagas.Require("sell-ticket", saga.OutcomeCommitted)
	sagas.RequireStep(sagas.Require("sell-ticket", saga.OutcomeCompensated), "charge", saga.StepCompensated)
	sold := env.RequireEvent(outbox.Filter{Type: "ticket.sold"})
	env.RequireHandled(sold.ID)
	if ticket := outboxtest.Payload[Ticket](env, sold); ticket.Buyer != "first@example.com" || bank.charges.Load() != 1 {
		t.Errorf("sold %+v for %d charges", ticket, bank.charges.Load())
	}
}

type fakeBank struct{ charges atomic.Int32 }

func (b *fakeBank) Charge(context.Context, string, string) error { b.charges.Add(1); return nil }
func (b *fakeBank) Refund(context.Context, string) error         { b.charges.Add(-1); return nil }
