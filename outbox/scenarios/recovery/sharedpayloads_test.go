//go:build full

package recovery

import (
	"testing"
	"time"

	"jetmesh/internal/lab/testkit/meshtest"
	repair "jetmesh/internal/operator/recovery"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/internal/sharedpayload"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

const countEmptied = `select count(*) from mesh.outbox where payload is null`

func keepPayloadsOnce(t *testing.T, env *meshtest.Env) {
	requireNoError(t, sharedpayload.Begin(t.Context(), readcommitted.DB{Pool: env.Pool}, outbox.DefaultSchema))
}

func TestRepairSendsCopiesWhosePayloadsAreKeptOnce(t *testing.T) {
	withTwoServices(t, func(s *twoServices) {
		keepPayloadsOnce(s.t, s.shop)
		s.publishes = true
		s.shop.Relay(outbox.RelayConfig{})
		placed := mesh.Topic[int]{Type: "order.placed", AggregateType: "order"}
		sub := outbox.Handle(outbox.New(s.billing.Pool), placed.Subscriber("billing", mesh.FromOldest), enter)
		s.lose(sub)
		if n := scan[int](s.t, s.shop, countEmptied); n != 5 {
			s.t.Fatalf("%d copies have given up their payloads, want 5", n)
		}
		s.start(sub)
		s.recover(repair.Options{})
		if got := s.awaitEnd(); got.State != repair.Repaired {
			s.t.Errorf("got %+v, want a complete repair", got)
		}
		s.expectEntries(false)
	})
}

func TestVanishedEventIsComparedWithAPayloadThatIsKeptOnce(t *testing.T) {
	withTwoServices(t, func(s *twoServices) {
		keepPayloadsOnce(s.t, s.billing)
		began := time.Now()
		issued := mesh.Topic[int]{Type: "invoice.issued", AggregateType: "invoice"}
		s.start(outbox.Handle(outbox.New(s.billing.Pool), issued.Subscriber("ledger", mesh.FromOldest), enter))
		_, stopRelay := s.billing.Relay(outbox.RelayConfig{})
		exec(s.t, s.billing, `select mesh.publish('invoice.issued', 'invoice', '1', '1', idempotency_key => 'invoice:1')`)
		s.billing.AwaitCount(outbox.StatusDispatched, 1)
		stopRelay()
		// The rows now stand for a later event with that key.
		exec(s.t, s.billing, `update mesh.topic_event set id = gen_random_uuid(); update mesh.outbox set id = (select id from mesh.topic_event)`)
		if got := s.vanished(began); got.WrittenAgain != 1 || scan[int](s.t, s.billing, countEmptied) != 1 {
			s.t.Errorf("with the same payload: got %+v, want the event written again", got)
		}
		exec(s.t, s.billing, `alter table mesh.topic_event disable trigger user; update mesh.topic_event set payload = '2'; alter table mesh.topic_event enable trigger user`)
		if got := s.vanished(began); got.KeysReused != 1 {
			s.t.Errorf("with another payload: got %+v, want a reused key", got)
		}
	})
}
