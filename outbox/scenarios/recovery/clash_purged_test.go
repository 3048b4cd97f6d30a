//go:build full

package recovery

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// purge deletes the shop's events, as its relay does after the retention.
func (s *twoServices) purge() {
	exec(s.t, s.shop, `delete from mesh.outbox; delete from mesh.topic_event`)
}

// expectLog checks the messages in the delivery log of an order's event.
func (s *twoServices) expectLog(order, want string) {
	s.t.Helper()
	id := scan[string](s.t, s.shop, `select id::text from mesh.outbox where aggregate_id = '`+order+`'`)
	_, attempts, err := operator.DefaultSchema.Get(s.t.Context(), s.shop.Pool, id)
	requireNoError(s.t, err)
	has := slices.ContainsFunc(attempts, func(a operator.Attempt) bool { return strings.Contains(a.ErrorMessage, want) })
	if want == "" && len(attempts) > 0 || want != "" && !has {
		s.t.Errorf("order %s has the log %+v, want %q", order, attempts, want)
	}
}

func TestPurgedKeyIsAClashOrALoggedRepeat(t *testing.T) {
	topic := mesh.Topic[int]{Type: "order.placed", AggregateType: "order"}.Subscriber("billing", mesh.FromOldest)
	for name, subscribe := range map[string]func(*twoServices) mesh.Subscription{
		"written": (*twoServices).subscription,
		"published to batches": func(s *twoServices) mesh.Subscription {
			s.publishes = true
			return outbox.HandleBatch(outbox.New(s.billing.Pool), topic, enterAll)
		},
		"single connection": func(s *twoServices) mesh.Subscription {
			conn, err := pgx.ConnectConfig(s.t.Context(), s.billing.Pool.Config().ConnConfig)
			requireNoError(s.t, err)
			s.t.Cleanup(func() { _ = conn.PgConn().Conn().Close() })
			return outbox.Handle(outbox.New(conn), charged, enter)
		},
	} {
		t.Run(name, func(t *testing.T) {
			withTwoServices(t, func(s *twoServices) {
				s.shop.Relay(outbox.RelayConfig{})
				s.start(subscribe(s))
				s.place(1, 10)
				s.place(2, 20)
				s.expectAmounts(10, 20)
				first := scan[string](s.t, s.shop, `select id::text from mesh.outbox where aggregate_id = '1'`)
				s.purge()

				s.place(1, 10)
				s.place(2, 21)
				s.place(3, 30)
				s.expectAmounts(10, 20, 30)
				s.expectLog("1", "dropped as a repeat of "+first)
				s.expectLog("3", "")
				op := s.shopOperator()
				clashes := s.clashes(op)
				if len(clashes) != 1 || clashes[0].AggregateID != "2" {
					s.t.Fatalf("got the clashes %+v, want that of order 2", clashes)
				}
				_, err := op.Replay(s.t.Context(), clashes[0].EventID, operator.Action{})
				requireNoError(s.t, err)
				s.expectAmounts(10, 20, 21, 30)
			})
		})
	}
}

//test:slow
func TestKeyFromAnotherOutboxIsARepeatWhateverItsPayload(t *testing.T) {
	withTwoServices(t, func(s *twoServices) {
		s.shop.Relay(outbox.RelayConfig{})
		s.billing.Relay(outbox.RelayConfig{})
		s.start(s.subscription())
		exec(s.t, s.billing, `select mesh.write('billing', 'order.placed', 'order', '1', to_jsonb(10), idempotency_key => 'order-placed:1')`)
		s.expectAmounts(10)
		time.Sleep(11 * time.Minute) // the stream forgets the key
		s.place(1, 11)
		s.expectAmounts(10)
		s.expectLog("1", "dropped as a repeat")
	})
}
