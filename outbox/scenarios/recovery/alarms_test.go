//go:build full

package recovery

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/nats-io/nats.go"

	"jetmesh/internal/flows/flowstore"
	"jetmesh/internal/lab/testkit/meshtest"
	repair "jetmesh/internal/operator/recovery"
	"jetmesh/outbox"
	"jetmesh/saga/flow"
)

func TestCleanSwitchoverLeavesNoDoubt(t *testing.T) {
	withTwoServices(t, func(s *twoServices) {
		s.shop.Relay(outbox.RelayConfig{})
		onServer(s.t, s.billing, "first")
		stopOne, stopOther := s.start(s.subscription()), s.start(s.subscription())
		s.handle(1)
		onServer(s.t, s.billing, "second")
		if !s.report().Needed() {
			s.t.Error("there is no doubt, although no process has checked its work")
		}
		time.Sleep(time.Minute)
		if report := s.report(); report.Needed() || report.Alarms {
			s.t.Errorf("after the processes' checks, the report is %+v", report)
		}
		stopOne()
		stopOther()

		time.Sleep(2 * time.Minute)
		began := time.Now()
		s.lose(s.subscription())
		if got := s.recover(repair.Options{}).Subscribers[0]; got.Since.Before(began) {
			s.t.Errorf("the repair begins %s before the work that led to the backup", began.Sub(got.Since))
		}
	})
}

// reviewShop does what `jetmesh recover` does on the shop's database.
func (s *twoServices) reviewShop() {
	s.t.Helper()
	op := s.shopOperator()
	report, err := repair.Inspect(s.t.Context(), op, repair.Options{})
	requireNoError(s.t, err)
	v, err := repair.FindVanished(s.t.Context(), op, report.WentBackTo)
	requireNoError(s.t, err)
	requireNoError(s.t, repair.NoteVanished(s.t.Context(), op, v))
}

func (s *twoServices) expectRewound(want int) {
	s.t.Helper()
	time.Sleep(20 * time.Second)
	if got := s.rewoundOutboxes(); got != want {
		s.t.Fatalf("%d outboxes have an alarm for lost commits, want %d", got, want)
	}
}

// The backup is newer than the relay's checkpoint, so only the relay can tell when the loss began.
func TestRelayThatTakesOverAfterRecoverRaisesNoAlarm(t *testing.T) {
	for name, c := range map[string]struct {
		operator func(*twoServices)
		alarms   int
	}{
		"recover": {(*twoServices).reviewShop, 0},
		"accept":  {func(s *twoServices) { requireNoError(s.t, repair.Accept(s.t.Context(), s.shopOperator())) }, 0},
		"neither": {func(*twoServices) {}, 1},
	} {
		t.Run(name, func(t *testing.T) {
			withTwoServices(t, func(s *twoServices) {
				s.shop.Relay(outbox.RelayConfig{})
				s.loseAnEvent()
				c.operator(s)
				s.expectRewound(c.alarms)
			})
		})
	}
}

// loseAnEvent returns before the shop's relay has noticed the loss.
func (s *twoServices) loseAnEvent() {
	s.start(s.subscription())
	s.handle(1)
	backup := takeSnapshot(s.t, s.shop, outboxTables...)
	s.handle(1)
	time.Sleep(10 * time.Second)
	backup.putBack()
}

// The relay does not learn that NATS has stored its checkpoint, and so finds the same loss a second time.
func TestRelayThatTakesOverTwiceAfterRecoverRaisesNoAlarm(t *testing.T) {
	withTwoServices(t, func(s *twoServices) {
		server := &garblingServer{InProcessConnProvider: s.shop.NC.Opts.InProcessServer}
		server.garbled.Store(true)
		nc, err := nats.Connect("", nats.InProcessServer(server))
		requireNoError(s.t, err)
		s.t.Cleanup(nc.Close)
		meshtest.On(s.t, s.shop.Pool, nc).Relay(outbox.RelayConfig{})
		s.loseAnEvent()
		server.garbled.Store(false)
		s.reviewShop()
		s.expectRewound(0)
		if !server.garbled.Load() {
			s.t.Error("no relay has taken over")
		}
	})
}

func TestSecondLossRightAfterRecoverRaisesTheAlarm(t *testing.T) {
	withTwoServices(t, func(s *twoServices) {
		s.start(s.subscription())
		_, stopRelay := s.shop.Relay(outbox.RelayConfig{})
		s.handle(1)
		backup := takeSnapshot(s.t, s.shop, outboxTables...)
		s.handle(1)
		backup.putBack()
		s.expectRewound(1)
		s.place(2, 20)
		time.Sleep(3 * time.Second)
		stopRelay() // so nothing but the review dates the second loss
		time.Sleep(time.Second)
		s.reviewShop()
		backup.putBack()
		s.shop.Relay(outbox.RelayConfig{})
		s.expectRewound(1)
		s.reviewShop()
		s.expectRewound(0)
	})
}

// flowProblems returns the flows' conditions that alert, each with its sample's error.
func (f *restoredFlows) flowProblems() (problems []string) {
	sum, err := flowstore.Store{DB: f.billing.Pool}.Summary(f.t.Context())
	requireNoError(f.t, err)
	for _, g := range sum.Groups {
		problems = append(problems, g.Text()+": "+g.Why())
	}
	return problems
}

//test:slow
func TestAnswersThatOvertakeTheirFlowsStartRaiseNoAlert(t *testing.T) {
	withFlows(t, []flow.Step[int]{reserveStep, chargeStep}, func(f *restoredFlows) {
		f.bank.Handle(f.participants()...)
		f.runBilling(f.starter(), f.flows())
		f.backUp()
		f.write(f.shop, 1)
		f.awaitLedger(f.billing, "done")
		f.restoreAndRecover()
		f.runBilling(f.flows())
		time.Sleep(time.Minute)
		if n := scan[int](f.t, f.billing, `select count(*) from mesh.flow`); n != 1 || len(f.flowProblems()) > 0 {
			f.t.Errorf("during the repair, %d flows have the problems %q; want one without any", n, f.flowProblems())
		}
		f.start(f.starter())
		f.expectEnd("done", "reserve charge")
		time.Sleep(time.Minute)
		if problems := f.flowProblems(); len(problems) > 0 {
			f.t.Errorf("after the repair: %q", problems)
		}
	})
}

func TestNewFlowIsNotFlaggedForALostOneWithItsID(t *testing.T) {
	withFlows(t, []flow.Step[int]{reserveStep, chargeStep}, func(f *restoredFlows) {
		startOrder := func() (uuid string) {
			requireNoError(f.t, f.runner.Outbox.InTx(f.t.Context(), func(ctx context.Context, tx pgx.Tx) error { return f.runner.Start(ctx, tx, "1050", 1) }))
			return scan[string](f.t, f.billing, `select id::text from mesh.flow where aggregate_id = '1050'`)
		}
		f.bank.Handle(f.participants()...)
		f.runBilling(f.flows())
		f.backUp()
		lost := startOrder()
		f.awaitLedger(f.billing, "done")
		f.restoreAndRecover()
		startOrder()
		f.runBilling(f.flows())
		f.awaitEnd()
		f.awaitLedger(f.billing, "done")
		time.Sleep(time.Minute)
		if flagged := scan[[]string](f.t, f.billing, `select array(select id::text from mesh.flow where problem is not null)`); !slices.Equal(flagged, []string{lost}) {
			f.t.Errorf("the flagged flows are %q, want only the lost one, %s", flagged, lost)
		}
		if got := strings.Join(f.flowProblems(), " "); !strings.Contains(got, lost+"/1 for 1050") || !strings.Contains(got, "newer flow") {
			f.t.Errorf("the alert is %q", got)
		}
	})
}
