//go:build full

package guide

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/outbox/outboxtest"
	"jetmesh/outbox/service"
	"jetmesh/saga/flow"
	"jetmesh/saga/sagatest"
)

// A lossyGateway answers no charge. A charge takes effect only when the test lets it arrive.
type lossyGateway struct {
	mu    sync.Mutex
	calls int
	keys  map[int64]string // by the amount
	kept  map[string]int64
}

func (g *lossyGateway) Charge(_ context.Context, key string, cents int64) (string, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.calls++
	g.keys[cents] = key
	return "", mesh.Permanent(errors.New("504 Gateway Timeout")) // stands for attempts that all end so
}

func (g *lossyGateway) arrive(cents int64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.kept[g.keys[cents]] = cents
}

func (g *lossyGateway) want(t *testing.T, calls int, cents int64) {
	t.Helper()
	g.mu.Lock()
	defer g.mu.Unlock()
	var sum int64
	for _, kept := range g.kept {
		sum += kept
	}
	if g.calls != calls || sum != cents {
		t.Errorf("the gateway was asked for %d charges and has kept %d cents, want %d and %d", g.calls, sum, calls, cents)
	}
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
	gateway := &lossyGateway{keys: map[int64]string{}, kept: map[string]int64{}}
	s.Handle(CardPayments(s.box, gateway)...)
	flows := sagatest.RunFlows(t, s.Env, Fulfilment(s.box))
	const punctual, late, lost = 1, 2, 4
	for id, cents := range map[string]int64{"O-1": punctual, "O-2": late, "O-3": lost} {
		flows.Start(id, Purchase{Cents: cents})
		if cents == punctual {
			gateway.arrive(cents)
		}
		s.check(flows.Cancel(id, "too slow"))
		flows.Require(id, flow.Undone)
	}
	gateway.want(t, 3, 0)
	gateway.arrive(late)
	s.Advance(time.Hour)
	s.Settle()
	gateway.want(t, 3, 0)
	for _, e := range s.RequireEvents(2, outbox.Filter{Type: RefundAgain.Type}) {
		s.RequireHandled(e.ID)
	}
}

// deploy runs the flows of def until stop is called.
func (s shop) deploy(def flow.Definition[Visit]) (stop func()) {
	s.t.Helper()
	subs := []mesh.Subscription{flow.New(s.box, def).Subscription()}
	process, err := service.New(service.Config{DB: s.Pool, NATSURL: s.NATSURL, Subscriptions: subs, Logger: s.Logger})
	s.check(err)
	ctx, cancel := context.WithCancel(s.t.Context())
	stopped := make(chan error, 1)
	go func() { stopped <- process.Run(ctx) }()
	stop = sync.OnceFunc(func() {
		cancel()
		s.check(<-stopped)
	})
	s.t.Cleanup(stop)
	s.check(process.WaitStarted(ctx))
	return stop
}

func TestRunningFlowsOutlastTheStepsThatChangeARequest(t *testing.T) {
	s := newShop(t)
	tomorrow := time.Now().Add(24 * time.Hour)
	start := func(def flow.Definition[Visit], id string) {
		t.Helper()
		s.check(s.box.InTx(t.Context(), func(ctx context.Context, tx pgx.Tx) error {
			return flow.New(s.box, def).Start(ctx, tx, id, Visit{At: tomorrow, Price: 2000})
		}))
	}
	finish := func(id string) {
		t.Helper()
		outboxtest.Publish(s.Env, Arrived, id, struct{}{})
		s.Settle()
		f, err := flow.New(s.box, AppointmentV2).Get(t.Context(), id)
		if err != nil || f.State != flow.Done || f.Data.Price != 2000 {
			t.Fatalf("got %+v, %v; want %s to be done for 2000 cents", f, err, id)
		}
	}

	// Step 1: the participant answers both requests.
	s.Handle(Payments(s.box)...)
	s.Handle(flow.Handle(s.box, CollectMoney, func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[Money]) (string, error) {
		_, err := tx.Exec(ctx, `insert into payments values ($1, $2)`, d.AggregateID+" in "+d.Data.Currency, d.Data.Amount)
		return "R-2", err
	}))
	stop := s.deploy(Appointment)
	start(Appointment, "A-1")
	s.Settle()
	stop()
	start(Appointment, "A-2") // its reply reaches the new code

	// Step 2: the new request replaces the old one.
	stop = s.deploy(AppointmentV2)
	start(AppointmentV2, "A-3")
	s.Settle()
	later := tomorrow.Add(time.Hour)
	if err := MoveAppointment(t.Context(), s.box, "A-2", later); !errors.Is(err, flow.ErrNewerData) {
		t.Errorf("the earlier definition got %v, want ErrNewerData", err)
	}
	s.check(s.box.InTx(t.Context(), func(ctx context.Context, tx pgx.Tx) error {
		return flow.New(s.box, AppointmentV2).Update(ctx, tx, "A-2", func(v *Visit) { v.At = later })
	}))
	finish("A-1")
	finish("A-2")
	stop()
	start(AppointmentV2, "A-4")

	// Step 3: only the old step's name remains.
	last := AppointmentV2
	last.Steps = []flow.Step[Visit]{
		flow.Ask(CollectMoney, func(v Visit) Money { return Money{"EUR", v.Price} }).Undo(RefundMoney).Named(CollectPayment.Type),
		Appointment.Steps[1],
	}
	s.deploy(last)
	finish("A-3")
	finish("A-4")
	s.want(`select string_agg(order_id, ', ' order by order_id) from payments where cents = 2000`, "A-1, A-2, A-3 in EUR, A-4 in EUR")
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
