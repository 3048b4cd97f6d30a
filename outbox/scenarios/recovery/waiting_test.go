//go:build full

package recovery

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"

	"jetmesh/internal/diagnose/subhealth"
	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/lab/testkit/faketime"
	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/operator"
	repair "jetmesh/internal/operator/recovery"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga/flow"
)

func (s *twoServices) orderedSubscription() mesh.Subscription {
	sub := s.subscription()
	return sub
}

// expectHealth wants billing to have no condition, or only one with these words.
func (s *twoServices) expectHealth(words string) {
	s.t.Helper()
	m := s.billing.NewMesh()
	sub, err := engine.Of(m).Registry.Subscription(s.t.Context(), "billing")
	requireNoError(s.t, err)
	got := subhealth.Read(s.t.Context(), subhealth.Sources{Mesh: m}, []meshtype.SubscriptionState{sub}).Of(&sub).Conditions
	if words == "" && len(got) == 0 {
		return
	}
	if words == "" || len(got) != 1 || got[0].Level != subhealth.Attention || !strings.Contains(got[0].Evidence, words) || !strings.Contains(got[0].Remedy, "jetmesh recover") {
		s.t.Errorf("billing has the conditions %+v, want %q", got, words)
	}
}

func (s *twoServices) entries() int { return scan[int](s.t, s.billing, `select count(*) from entry`) }

// onServer makes a database's mark name another server. Its data stays.
func onServer(t *testing.T, env *meshtest.Env, name string) {
	exec(t, env, `create table if not exists server (name text); delete from server`)
	exec(t, env, `insert into server values ($1)`, name)
	exec(t, env, `do $$ declare f text; begin
		for f in select pg_get_functiondef(oid) from pg_proc where proname in ('read_mark', 'raise_mark') loop
			execute replace(replace(f, 'extract(epoch from pg_postmaster_start_time())::text', '(table public.server)'), '''timeline'', timeline', '''timeline'', (table public.server)');
		end loop; end $$`)
	env.Pool.Reset()
}

func TestOrderedSubscriberWaitsForRecoverAfterARestoreUnderIt(t *testing.T) {
	for _, driver := range []string{"pgx", "batch", "sql"} {
		t.Run(driver, func(t *testing.T) {
			withTwoServices(t, func(s *twoServices) {
				s.shop.Relay(outbox.RelayConfig{})
				sub := s.subscription()
				switch driver {
				case "batch":
					sub = outbox.HandleBatch(outbox.New(s.billing.Pool), charged, enterAll)
				case "sql":
					sub = sqlSubscription(s)
				}
				viewed := outbox.Handle(outbox.New(s.billing.Pool), mesh.RawRoute("stats", "order.viewed"), func(context.Context, pgx.Tx, mesh.Delivery[[]byte]) error { return nil })
				s.start(sub, viewed)
				s.handle(2)
				backup := takeSnapshot(s.t, s.billing, restoredTables...)
				s.handle(3)
				backup.putBack()
				s.write(s.shop, 3)
				time.Sleep(3 * time.Minute)
				if n := s.entries(); n != 2 {
					s.t.Fatalf("billing has %d entries, want the 2 of the backup", n)
				}
				s.expectHealth("waits for a repair")
				unordered := s.shop.Write(mesh.Event{Consumer: "stats", Type: "order.viewed", AggregateType: "order", AggregateID: "1", Payload: []byte("0")})
				s.shop.AwaitStatus(unordered[0].Row.ID, outbox.StatusDispatched)
				exec(s.t, s.shop, `delete from mesh.outbox where consumer = 'stats'`)

				s.recover(repair.Options{})
				if got := s.awaitEnd(); got.State != repair.Repaired {
					s.t.Errorf("got %+v, want a complete repair", got)
				}
				s.expectEntries(true)
				time.Sleep(3 * time.Second)
				s.expectHealth("")
			})
		})
	}
}

//test:slow
func TestWaitingSubscriberIsRepairedAlthoughNATSLosesItsDurable(t *testing.T) {
	withTwoServices(t, func(s *twoServices) {
		s.shop.Relay(outbox.RelayConfig{})
		s.start(s.orderedSubscription())
		s.handle(2)
		backup := takeSnapshot(s.t, s.billing, restoredTables...)
		s.handle(3)
		backup.putBack()
		s.write(s.shop, 3)
		time.Sleep(3 * time.Minute)
		s.expectHealth("waits for a repair")
		m := s.billing.NewMesh()
		requireNoError(s.t, m.JetStream().DeleteConsumer(s.t.Context(), m.Names.EventsStream(), m.Names.OwnerDurable("billing")))
		time.Sleep(2 * time.Minute)

		s.recover(repair.Options{})
		if got := s.awaitEnd(); got.State != repair.Repaired {
			s.t.Errorf("got %+v, want a complete repair", got)
		}
		s.expectEntries(true)
	})
}

// sqlSubscription is billing's subscription with database/sql, whose connections are those of the pool.
func sqlSubscription(s *twoServices) mesh.Subscription {
	db := stdlib.OpenDBFromPool(s.billing.Pool)
	s.t.Cleanup(func() { _ = db.Close() })
	return outbox.Handle(outbox.NewSQL(db), charged, func(ctx context.Context, tx *sql.Tx, d mesh.Delivery[int]) error {
		_, err := tx.ExecContext(ctx, `insert into entry (n) values ($1)`, d.Data)
		return err
	})
}

func TestWaitOutlastsARestartAndEndsWithAccept(t *testing.T) {
	withTwoServices(t, func(s *twoServices) {
		s.shop.Relay(outbox.RelayConfig{})
		s.lose(s.orderedSubscription())
		s.write(s.shop, 1)
		s.start(s.orderedSubscription())()
		s.start(s.orderedSubscription())
		time.Sleep(time.Minute)
		if n := s.entries(); n != 2 {
			s.t.Fatalf("billing has %d entries, want the 2 of the backup", n)
		}
		requireNoError(s.t, repair.Accept(s.t.Context(), s.operator()))
		s.expectAmounts(1, 2, 6)
		s.expectHealth("")
	})
}

func TestProvenLossOutlastsTheLossOfNATSsData(t *testing.T) {
	for _, process := range []string{"runs on", "starts later", "starts after recover"} {
		t.Run(process, func(t *testing.T) {
			withTwoServices(t, func(s *twoServices) {
				s.shop.Relay(outbox.RelayConfig{})
				s.lose(s.subscription())
				stop := s.start(s.subscription())
				s.write(s.shop, 1)
				time.Sleep(5 * time.Second)
				if process != "runs on" {
					stop()
				}
				m := s.billing.NewMesh()
				requireNoError(s.t, m.JetStream().DeleteKeyValue(s.t.Context(), m.Names.FloorsBucket()))
				requireNoError(s.t, engine.Of(m).Topology.ApplyTopology(s.t.Context(), meshtest.Topology))
				if process == "starts later" {
					s.start(s.subscription())
				}
				time.Sleep(time.Minute)
				s.expectAmounts(1, 2)
				if process != "starts after recover" {
					s.expectHealth("waits for a repair")
				}
				s.recover(repair.Options{})
				if process == "starts after recover" {
					s.start(s.subscription())
				}
				if got := s.awaitEnd(); got.State != repair.Repaired {
					s.t.Errorf("got %+v, want a complete repair", got)
				}
				s.expectEntries(true)
				meshtest.Await(s.t, "the database to forget the loss", func() bool { return scan[bool](s.t, s.billing, `select losses is null from mesh.mark`) })
			})
		})
	}
}

func TestHandlersGoOnIfTheMarkCannotBeCompared(t *testing.T) {
	withTwoServices(t, func(s *twoServices) {
		s.shop.Relay(outbox.RelayConfig{})
		exec(s.t, s.billing, `alter function mesh.read_mark rename to out_of_reach`)
		s.start(s.orderedSubscription())
		s.write(s.shop, 2)
		s.expectAmounts(1, 2)
	})
}

func TestHandlersGoOnIfTheLossCannotBeNoted(t *testing.T) {
	withTwoServices(t, func(s *twoServices) {
		s.shop.Relay(outbox.RelayConfig{})
		s.lose(s.orderedSubscription())
		exec(s.t, s.billing, `alter function mesh.raise_mark rename to out_of_reach`)
		s.start(s.orderedSubscription())
		s.write(s.shop, 1)
		time.Sleep(30 * time.Second)
		s.expectAmounts(1, 2, 6)
	})
}

// The clone is a base backup, so it has its original's identity.
func TestCloneWaitsAndDoesNotStopItsOriginal(t *testing.T) {
	withTwoServices(t, func(s *twoServices) {
		s.shop.Relay(outbox.RelayConfig{})
		onServer(s.t, s.billing, "original")
		stop := s.start(s.orderedSubscription())
		s.handle(1)
		clone := meshtest.On(s.t, faketime.Pool(s.t), s.shop.NC)
		onServer(s.t, clone, "clone")
		exec(s.t, clone, fmt.Sprintf(`create table entry (n int); delete from mesh.mark;
			create or replace function mesh.home() returns text language sql as $$ select '%s' $$`, scan[string](s.t, s.billing, `select mesh.home()`)))
		exec(s.t, clone, `insert into mesh.mark select * from json_populate_record(null::mesh.mark, $1::text::json)`, scan[string](s.t, s.billing, `select to_json(m)::text from mesh.mark m`))
		s.handle(1)
		stop()

		sub := outbox.Handle(outbox.New(clone.Pool), charged, enter)
		clone.Handle(sub) // it gets the lease
		s.write(s.shop, 2)
		time.Sleep(5 * time.Second)
		s.start(s.orderedSubscription())
		s.handle(2)
		s.expectEntries(true)
	})
}

// No mark covers the last two events.
func TestFailoverOfTheLastSecondIsProvenByTheNotes(t *testing.T) {
	for _, loses := range []bool{false, true} {
		t.Run(fmt.Sprint("loses=", loses), func(t *testing.T) {
			withTwoServices(t, func(s *twoServices) {
				s.shop.Relay(outbox.RelayConfig{})
				onServer(s.t, s.billing, "first")
				s.start(s.orderedSubscription())
				s.handle(2)
				s.workUnmarked(2)
				if loses {
					exec(s.t, s.billing, `delete from entry where n = 4; delete from mesh.inbox where handled_at = (select max(handled_at) from mesh.inbox)`)
				}
				onServer(s.t, s.billing, "second")
				s.write(s.shop, 2)
				time.Sleep(2 * time.Minute)
				if loses {
					s.expectHealth("waits for a repair")
					s.recover(repair.Options{})
					if got := s.awaitEnd(); got.State != repair.Repaired {
						s.t.Errorf("got %+v, want a complete repair", got)
					}
				}
				s.expectEntries(true)
				time.Sleep(3 * time.Second)
				s.expectHealth("")
			})
		})
	}
}

// workUnmarked handles n events within the two seconds after a raise.
func (s *twoServices) workUnmarked(n int) {
	counter := func() int { return scan[int](s.t, s.billing, `select counter from mesh.mark`) }
	before := counter()
	s.shop.Write(mesh.Event{Consumer: "billing", Type: "order.placed", AggregateType: "order", AggregateID: "0", Payload: []byte("0")})
	meshtest.Await(s.t, "a raise", func() bool { return counter() > before })
	exec(s.t, s.billing, `delete from entry where n = 0`)
	exec(s.t, s.shop, `delete from mesh.outbox where aggregate_id = '0'`)
	before = counter()
	for range n {
		s.write(s.shop, 1)
		s.shop.AwaitCount(outbox.StatusDispatched, s.written)
	}
	if counter() != before {
		s.t.Fatal("the mark has covered the work")
	}
}

// leaveWorkUnmarked runs a process that handles two events, and ends before it can mark the second.
func (s *twoServices) leaveWorkUnmarked() {
	stop := s.start(s.subscription())
	s.handle(1)
	exec(s.t, s.billing, `alter function mesh.read_mark rename to out_of_reach`)
	s.handle(1)
	stop()
	exec(s.t, s.billing, `alter function mesh.out_of_reach rename to read_mark`)
}

func TestChangeOfServerAlertsIfAProcessCouldNotCheckItsWork(t *testing.T) {
	withTwoServices(t, func(s *twoServices) {
		s.shop.Relay(outbox.RelayConfig{})
		onServer(s.t, s.billing, "first")
		s.leaveWorkUnmarked()
		onServer(s.t, s.billing, "second")
		s.start(s.subscription())
		time.Sleep(time.Minute)
		s.expectHealth("has changed servers")
		s.recover(repair.Options{})
		s.awaitEnd()
		s.expectHealth("")
		s.expectEntries(false)
	})
}

// The process that has handled the second event is gone, and no mark covers that event.
func TestNextEventOfAnAggregateProvesTheLossOfItsPredecessor(t *testing.T) {
	for _, c := range []string{"lost", "lost, in a batch", "lost, before the process starts", "kept", "skipped"} {
		t.Run(c, func(t *testing.T) {
			withTwoServices(t, func(s *twoServices) {
				s.shop.Relay(outbox.RelayConfig{})
				onServer(s.t, s.billing, "first")
				s.leaveWorkUnmarked()
				loses := strings.HasPrefix(c, "lost")
				if loses {
					exec(s.t, s.billing, `delete from entry where n = 2; delete from mesh.inbox where handled_at = (select max(handled_at) from mesh.inbox)`)
				}
				want := []int{1, 2, 3}
				if c == "skipped" {
					s.write(s.shop, 1)
					time.Sleep(time.Second)
					id := scan[string](s.t, s.shop, `select id::text from mesh.outbox order by seq desc limit 1`)
					_, err := s.shopOperator().Skip(s.t.Context(), id, operator.Action{Reason: "a mistake"})
					requireNoError(s.t, err)
					want = []int{1, 2, 4}
				}
				onServer(s.t, s.billing, "second")
				sub := s.subscription()
				switch c {
				case "lost, in a batch":
					sub = outbox.HandleBatch(outbox.New(s.billing.Pool), charged, enterAll)
				case "lost, before the process starts":
					s.start(sub)()
				}
				s.write(s.shop, 1)
				s.start(sub)
				time.Sleep(30 * time.Second)
				if loses {
					s.expectAmounts(1)
					s.expectHealth("waits for a repair")
					s.recover(repair.Options{})
					s.awaitEnd()
				}
				s.expectAmounts(want...)
			})
		})
	}
}

func TestEventOfAFormerPlainHandlerProvesNoLoss(t *testing.T) {
	withTwoServices(t, func(s *twoServices) {
		s.shop.Relay(outbox.RelayConfig{})
		onServer(s.t, s.billing, "first")
		stop := s.start(mesh.Handle(charged, func(ctx context.Context, d mesh.Delivery[int]) error {
			return pgx.BeginFunc(ctx, s.billing.Pool, func(tx pgx.Tx) error { return enter(ctx, tx, d) })
		}))
		s.handle(1)
		stop()
		s.leaveWorkUnmarked()
		onServer(s.t, s.billing, "second")
		s.start(s.subscription())
		s.write(s.shop, 1)
		s.expectEntries(true)
	})
}

// The flow is cancelled after the backup, so that its money is returned. The shipment that it awaits comes before
// the operator does.
//
//test:slow
func TestUndoneFlowDoesNotEndAsDoneWhileRecoverIsLate(t *testing.T) {
	steps := []flow.Step[int]{reserveStep, flow.Await[int](shipped).Within(time.Minute)}
	withFlows(t, steps, func(f *restoredFlows) {
		f.runner.Late = func(context.Context, pgx.Tx, flow.Flow[int], flow.Late) error { return nil }
		f.bank.Handle(f.participants()...)
		f.runBilling(f.starter(), f.flows())
		f.write(f.shop, 1)
		f.awaitLedger(f.bank, "reserve")
		time.Sleep(3 * time.Second)
		backup := takeSnapshot(f.t, f.billing, flowTables...)
		op := fixture.Operator(f.billing, f.billing.NewMesh())
		requireNoError(f.t, outbox.New(f.billing.Pool).InTx(f.t.Context(), func(ctx context.Context, tx pgx.Tx) error {
			return f.runner.Cancel(ctx, tx, "1", "the customer has left")
		}))
		f.awaitLedger(f.billing, "undone")
		time.Sleep(3 * time.Second)
		backup.putBack()
		exec(f.t, f.shop, `select mesh.publish('order.shipped', 'order', '1', '1')`)
		time.Sleep(90 * time.Second)
		if got := f.ledger(f.billing); got != "" {
			f.t.Fatalf("the flow has ended as %s before recover", got)
		}
		requireNoError(f.t, repair.RemindFlows(f.t.Context(), op, f.vanished(time.Time{})))
		f.recover(repair.Options{})
		f.expectEnd("undone", "reserve release")
	})
}

// At the backup, the relay has yet to send two events. It sends them, and a later one, before the restore.
func TestOrderedSubscriberOfItsOwnOutboxKeepsItsOrder(t *testing.T) {
	withTwoServices(t, func(s *twoServices) {
		s.shop = s.billing
		_, stopRelay := s.shop.Relay(outbox.RelayConfig{})
		s.start(s.orderedSubscription())
		s.handle(1)
		stopRelay()
		s.write(s.shop, 2)
		backup := takeSnapshot(s.t, s.billing, slices.Concat(outboxTables, restoredTables)...)
		s.shop.Relay(outbox.RelayConfig{})
		s.handle(1)
		backup.putBack()
		s.written--
		s.write(s.shop, 3)
		time.Sleep(time.Minute)
		s.recover(repair.Options{})
		if got := s.awaitEnd(); got.State != repair.Repaired {
			s.t.Errorf("got %+v, want a complete repair", got)
		}
		s.expectEntries(true)
	})
}

//test:slow
func TestVanishedEventsThatARepairSkipsAreNamed(t *testing.T) {
	withTwoServices(t, func(s *twoServices) {
		s.shop.Relay(outbox.RelayConfig{})
		s.lose(s.orderedSubscription())
		s.start(s.orderedSubscription())
		time.Sleep(2 * time.Minute)
		backup := takeSnapshot(s.t, s.shop, outboxTables...)
		s.write(s.shop, 2)
		time.Sleep(5 * time.Second)
		backup.putBack()
		time.Sleep(10 * time.Second)
		s.recover(repair.Options{})
		s.expectNotRepaired(s.awaitEnd(), "restored too")
		s.expectAmounts(1, 2, 3, 4, 5)
		v, err := repair.FindVanished(s.t.Context(), s.shopOperator(), time.Time{})
		requireNoError(s.t, err)
		if v.Count != 2 || slices.ContainsFunc(v.Events, func(e repair.VanishedEvent) bool { return !slices.Equal(e.UncertainAt, []string{"billing"}) }) {
			s.t.Errorf("got %+v, want two events that billing may lack", v.Events)
		}
	})
}
