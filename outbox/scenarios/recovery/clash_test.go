//go:build full

package recovery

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

	"jetmesh/internal/diagnose/subhealth"
	"jetmesh/internal/engine/action"
	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/operator"
	repair "jetmesh/internal/operator/recovery"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga/command"
)

// A snapshot is a backup of some tables.
type snapshot struct {
	t      *testing.T
	env    *meshtest.Env
	tables []string
}

var outboxTables = []string{"mesh.meta", "mesh.outbox", "mesh.failure", "mesh.topic_event", "mesh.topic", "mesh.topic_subscriber", "mesh.scheduled", "mesh.tap"}

func takeSnapshot(t *testing.T, env *meshtest.Env, tables ...string) snapshot {
	for i, table := range tables {
		exec(t, env, fmt.Sprintf(`create table snapshot_%d as table %s`, i, table))
	}
	return snapshot{t, env, tables}
}

// putBack restores the tables under running services, which get new connections.
func (s snapshot) putBack() {
	statements := `set local session_replication_role = replica;`
	for i, table := range s.tables {
		statements += fmt.Sprintf(`delete from %[2]s; insert into %[2]s overriding system value table snapshot_%[1]d;`, i, table)
	}
	exec(s.t, s.env, statements)
	s.env.Pool.Reset()
}

// place writes an order's event under the key that its number gives it.
func (s *twoServices) place(order, amount int) {
	const args = `'order.placed', 'order', $1::int::text, to_jsonb($2::int), idempotency_key => 'order-placed:' || $1)`
	if s.publishes {
		exec(s.t, s.shop, `select mesh.publish(`+args, order, amount)
	} else {
		exec(s.t, s.shop, `select mesh.write('billing', `+args, order, amount)
	}
}

func (s *twoServices) expectAmounts(want ...int) {
	s.t.Helper()
	time.Sleep(5 * time.Second)
	if got := scan[[]int](s.t, s.billing, `select array(select n from entry order by n)`); !slices.Equal(got, want) {
		s.t.Fatalf("the entries are %v, want %v", got, want)
	}
}

// loseOrders lets the shop lose the orders 2 to 4, whose amounts billing has entered.
func (s *twoServices) loseOrders() {
	s.place(1, 10)
	s.expectAmounts(10)
	backup := takeSnapshot(s.t, s.shop, outboxTables...)
	for order := 2; order <= 4; order++ {
		s.place(order, 10*order)
	}
	s.expectAmounts(10, 20, 30, 40)
	backup.putBack()
	time.Sleep(10 * time.Second)
}

func (s *twoServices) shopOperator() operator.Operator {
	return fixture.Operator(s.shop, s.shop.NewMesh())
}

func (s *twoServices) clashes(op operator.Operator) []repair.Clash {
	s.t.Helper()
	clashes, err := repair.FindClashes(s.t.Context(), op)
	requireNoError(s.t, err)
	slices.SortFunc(clashes, func(a, b repair.Clash) int { return slices.Compare([]byte(a.Key), []byte(b.Key)) })
	return clashes
}

func (s *twoServices) rewoundOutboxes() int {
	s.t.Helper()
	rewinds, err := subhealth.ReadRewinds(s.t.Context(), s.shop.NewMesh())
	requireNoError(s.t, err)
	return len((&subhealth.Facts{Rewinds: rewinds}).RewoundOutboxes())
}

func enterAll(ctx context.Context, tx pgx.Tx, b mesh.Batch[int]) error {
	for _, d := range b {
		if err := enter(ctx, tx, d.Delivery); err != nil {
			return err
		}
	}
	return nil
}

func TestNewEventUnderALostEventsKeyWaitsForADecision(t *testing.T) {
	for _, c := range []struct{ publishes, batches bool }{{true, false}, {false, true}, {false, false}, {true, true}} {
		t.Run(fmt.Sprintf("%+v", c), func(t *testing.T) {
			withTwoServices(t, func(s *twoServices) {
				s.publishes = c.publishes
				s.shop.Relay(outbox.RelayConfig{})
				route := charged
				if c.publishes {
					route = mesh.Topic[int]{Type: "order.placed", AggregateType: "order"}.Subscriber("billing", mesh.FromOldest)
				}
				sub := outbox.Handle(outbox.New(s.billing.Pool), route, enter)
				if c.batches {
					sub = outbox.HandleBatch(outbox.New(s.billing.Pool), route, enterAll)
				}
				s.start(sub)
				s.loseOrders()
				if n := s.rewoundOutboxes(); n != 1 {
					s.t.Errorf("%d outboxes have an alarm, want the shop", n)
				}

				s.place(2, 21)
				s.place(3, 31)
				s.place(4, 40) // a client's retry
				s.place(5, 50)
				s.expectAmounts(10, 20, 30, 40, 50)
				op := s.shopOperator()
				clashes := s.clashes(op)
				if len(clashes) != 2 || !slices.Equal(clashes, s.clashes(s.operator())) {
					s.t.Fatalf("got the clashes %+v, want those of orders 2 and 3 on both databases", clashes)
				}
				if failed := s.shop.Count(outbox.StatusFailed); failed != 2 {
					s.t.Errorf("%d events are exhausted", failed)
				}
				v, err := repair.FindVanished(s.t.Context(), op, time.Time{})
				requireNoError(s.t, err)
				if v.Count != 2 || v.KeysReused != 2 || v.WrittenAgain != 1 || v.Events[0].EventID != clashes[0].LostEventID || v.Events[0].KeyReusedBy != clashes[0].EventID {
					s.t.Errorf("got the vanished events %+v beside the clashes %+v", v, clashes)
				}
				requireNoError(s.t, repair.NoteVanished(s.t.Context(), op, v))
				if n := s.rewoundOutboxes(); n != 0 {
					s.t.Errorf("%d outboxes keep their alarm after recover", n)
				}

				_, err = op.Replay(s.t.Context(), clashes[0].EventID, operator.Action{})
				requireNoError(s.t, err)
				_, err = op.Skip(s.t.Context(), clashes[1].EventID, operator.Action{})
				requireNoError(s.t, err)
				s.expectAmounts(10, 20, 21, 30, 40, 50)

				_, err = op.Refill(s.t.Context(), "billing", "billing", time.Now().Add(-time.Hour), time.Now(), operator.RefillOptions{})
				requireNoError(s.t, err)
				s.expectAmounts(10, 20, 21, 30, 40, 50)
				if open := s.clashes(op); len(open) > 0 {
					s.t.Errorf("these are open after the decisions and a resend: %+v", open)
				}
			})
		})
	}
}

//test:slow
func TestReplayOfAClashOutlastsFailedAttempts(t *testing.T) {
	withTwoServices(t, func(s *twoServices) {
		s.shop.Relay(outbox.RelayConfig{})
		var runs atomic.Int32
		sub := outbox.Handle(outbox.New(s.billing.Pool), charged, func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[int]) error {
			if d.Data == 21 && runs.Add(1) <= 25 { // more attempts than a record lists
				return errors.New("the ledger is closed")
			}
			return enter(ctx, tx, d)
		})
		sub.Backoff = mesh.Backoff{Base: 10 * time.Millisecond, Cap: 10 * time.Millisecond}
		s.start(sub)
		s.loseOrders()
		s.place(2, 21)
		s.expectAmounts(10, 20, 30, 40)

		op := s.shopOperator()
		_, err := op.Replay(s.t.Context(), s.clashes(op)[0].EventID, operator.Action{})
		requireNoError(s.t, err)
		time.Sleep(time.Minute)
		s.expectAmounts(10, 20, 21, 30, 40)
	})
}

func TestStoredNoteWithoutChecksumsMakesNoClash(t *testing.T) {
	withTwoServices(t, func(s *twoServices) {
		s.shop.Relay(outbox.RelayConfig{})
		s.start(s.subscription())
		s.place(1, 10)
		s.expectAmounts(10)
		s.purge()
		exec(s.t, s.billing, `update mesh.inbox set digest = null`)
		s.place(1, 11)
		s.expectAmounts(10)
		s.expectLog("1", "dropped as a repeat")
	})
}

// Billing numbers its invoices, and writes each in two steps. After its restore, both events get new ids and payloads.
//
//test:slow
func TestEventThatHandlersWriteAgainKeepsItsActionAndIsNoClash(t *testing.T) {
	withTwoServices(t, func(s *twoServices) {
		s.shop.Relay(outbox.RelayConfig{})
		s.billing.Relay(outbox.RelayConfig{})
		box := outbox.New(s.billing.Pool)
		forward := func(from mesh.Route[int], consumer string) mesh.Subscription {
			return outbox.Handle(box, from, func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[int]) error {
				_, err := box.Write(ctx, tx, mesh.Event{
					Consumer: consumer, Type: "invoice", AggregateType: "order", AggregateID: d.AggregateID,
					IdempotencyKey: consumer + ":" + d.AggregateID, Payload: fmt.Append(nil, time.Now().Unix()),
				})
				return err
			})
		}
		s.start(forward(charged, "drafts"), forward(mesh.Route[int]{Consumer: "drafts", Type: "invoice"}, "books"))
		var mu sync.Mutex
		var ids, actions []string
		s.shop.Handle(outbox.Handle(outbox.New(s.shop.Pool), mesh.RawRoute("books", "invoice"), func(context.Context, pgx.Tx, mesh.Delivery[[]byte]) error { return nil }),
			mesh.Tap("partner", mesh.Handle(mesh.Route[int]{Consumer: "books", Type: "invoice"}, func(_ context.Context, d mesh.Delivery[int]) error {
				mu.Lock()
				defer mu.Unlock()
				ids = append(ids, d.ID)
				actions = append(actions, action.ID(&d.Event))
				return nil
			})))
		time.Sleep(3 * time.Second)
		backup := takeSnapshot(s.t, s.billing, append(outboxTables, "mesh.inbox", "mesh.mark")...)
		s.place(1, 10)
		time.Sleep(5 * time.Second)
		backup.putBack()
		time.Sleep(10 * time.Second)
		s.recover(repair.Options{})
		s.awaitEnd()
		time.Sleep(5 * time.Second)

		mu.Lock()
		defer mu.Unlock()
		if len(ids) != 2 || ids[0] == ids[1] || actions[0] == "" || actions[0] != actions[1] {
			s.t.Errorf("the partner has got the events %q with the actions %q, want two events of one action", ids, actions)
		}
		v := s.vanished(time.Time{})
		if v.Count > 0 || v.WrittenAgain != 3 || len(s.clashes(s.operator())) > 0 {
			s.t.Errorf("got the vanished events %+v and the clashes %+v, want only two repeats and the partner's copy", v, s.clashes(s.operator()))
		}
		i := slices.IndexFunc(v.Events, func(e repair.VanishedEvent) bool { return slices.Contains(e.DeliveredTo, "partner") })
		if i < 0 || v.Events[i].EventID != ids[0] || !slices.Equal(v.GetTwice, []string{"partner"}) {
			s.t.Errorf("got %+v, want the partner's event under the id %s, which it has seen", v, ids[0])
		}
	})
}

func TestCommandUnderALostCommandsKeyIsExhausted(t *testing.T) {
	withTwoServices(t, func(s *twoServices) {
		s.shop.Relay(outbox.RelayConfig{})
		s.shop.Handle(command.Bridge(command.Commands{Mesh: s.shop.NewMesh()}))
		box := outbox.New(s.shop.Pool)
		refund := func(order, amount string) {
			requireNoError(s.t, box.InTx(s.t.Context(), func(ctx context.Context, tx pgx.Tx) error {
				_, err := command.Write(ctx, box, tx, command.Command{
					Consumer: "bank", Type: "refund", AggregateType: "order", AggregateID: order, IdempotencyKey: "refund:" + order, Payload: []byte(amount),
				})
				return err
			}))
			time.Sleep(5 * time.Second)
		}
		time.Sleep(3 * time.Second)
		backup := takeSnapshot(s.t, s.shop, outboxTables...)
		refund("1", "10")
		refund("2", "20")
		backup.putBack()
		time.Sleep(10 * time.Second)
		refund("1", "11")
		refund("2", "20")
		if got := s.clashes(s.shopOperator()); len(got) != 1 || s.shop.Count(outbox.StatusFailed) != 1 || s.shop.Count(outbox.StatusDispatched) != 1 {
			s.t.Errorf("got the clashes %+v, want that of the first order alone", got)
		}
	})
}

// A restore makes a recurring event's row again, under the id that NATS still remembers.
func TestRowThatIsMadeAgainDoesNotWaitForItsLostOutcome(t *testing.T) {
	withTwoServices(t, func(s *twoServices) {
		s.shop.Relay(outbox.RelayConfig{})
		s.start(s.subscription())
		e := mesh.Event{Consumer: "billing", Type: "order.placed", AggregateType: "order", AggregateID: "1", Payload: []byte("1")}
		e.ID = s.shop.Write(e)[0].Row.ID
		s.expectAmounts(1)
		exec(s.t, s.shop, `delete from mesh.outbox`)
		exec(s.t, s.billing, `delete from mesh.inbox; delete from entry`)
		s.shop.Write(e)
		s.expectAmounts(1)
	})
}
