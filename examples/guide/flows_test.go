//go:build full

package guide

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/mesh"
	"jetmesh/outbox/outboxtest"
	"jetmesh/saga/flow"
	"jetmesh/saga/sagatest"
)

// A lossyGateway loses its answer to the first call for each key. That call does not even arrive if it is for 2 cents.
type lossyGateway struct {
	mu     sync.Mutex
	called map[string]bool
	kept   map[string]int64
}

func (g *lossyGateway) Charge(_ context.Context, key string, cents int64) (string, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	first := !g.called[key]
	g.called[key] = true
	if _, charged := g.kept[key]; !charged && (cents != 2 || !first) {
		g.kept[key] = cents
	}
	if first {
		return "", mesh.Permanent(errors.New("504 Gateway Timeout")) // stands for attempts that all end so
	}
	return "R-1", nil
}

func (g *lossyGateway) Refund(_ context.Context, key string) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if _, charged := g.kept[key]; !charged {
		return ErrNoCharge
	}
	g.kept[key] = 0
	return nil
}

func TestCardIsRefundedAlthoughTheGatewayLostItsAnswer(t *testing.T) {
	s := newShop(t)
	gateway := &lossyGateway{called: map[string]bool{}, kept: map[string]int64{}}
	s.Handle(CardPayments(s.box, gateway)...)
	flows := sagatest.RunFlows(t, s.Env, Fulfilment(s.box))
	for id, cents := range map[string]int64{"O-1": 1, "O-2": 2} {
		flows.Start(id, Purchase{Cents: cents})
		s.check(flows.Cancel(id, "too slow"))
		flows.Require(id, flow.Undone)
	}
	// Each key is taken, so that a charge that arrives late is a duplicate.
	if got := slices.Collect(maps.Values(gateway.kept)); !slices.Equal(got, []int64{0, 0}) {
		t.Errorf("the gateway has kept %v, want two refunded charges", got)
	}
}

func TestMovedAppointmentOfAnEarlierVersionIsKept(t *testing.T) {
	type visitInEuros struct {
		At    time.Time
		Price float64
	}
	s := newShop(t)
	earlier := flow.Definition[visitInEuros]{Name: Appointment.Name, Steps: []flow.Step[visitInEuros]{
		flow.Ask(CollectPayment, func(v visitInEuros) Payment { return Payment{int64(v.Price * 100)} }).Undo(Refund),
		flow.Await[visitInEuros](Arrived),
	}}
	s.check(s.box.InTx(t.Context(), func(ctx context.Context, tx pgx.Tx) error {
		return flow.New(s.box, earlier).Start(ctx, tx, "A-1", visitInEuros{At: time.Now().Add(time.Hour), Price: 20})
	}))
	flows := sagatest.RunFlows(t, s.Env, flow.New(s.box, Appointment))
	sagatest.Reply(flows, "A-1", CollectPayment, "R-1")
	s.check(MoveAppointment(t.Context(), s.box, "A-1", time.Now().Add(48*time.Hour)))
	s.Advance(24 * time.Hour)
	outboxtest.Publish(s.Env, Arrived, "A-1", struct{}{})
	flows.Settle()
	if got := flows.Require("A-1", flow.Done).Data.Price; got != 2000 {
		t.Errorf("the price is %d cents, want 2000", got)
	}
}
