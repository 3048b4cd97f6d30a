//go:build full

package delivery

import (
	"testing"

	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/promtest"
	"jetmesh/outbox"
)

// The stream remembers a key for two minutes, whatever becomes of the row that had it.
func TestKeyOfARowThatIsGoneMakesANewEvent(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	var orders, bills fixture.Sink
	env.Handle(orders.On("orders"), bills.On("bills"))
	relay, _ := env.Relay(outbox.RelayConfig{Grace: fixture.LongGrace})
	handled := func(s *fixture.Sink, consumer string) string {
		t.Helper()
		event := meshtest.Event(consumer)
		event.IdempotencyKey = "same"
		id := env.Write(event)[0].Row.ID
		row := env.AwaitStatus(id, outbox.StatusDispatched)
		if !s.Has(id) || row.DuplicateOf != "" {
			t.Errorf("%s: not handled: %+v; want it handled and not a duplicate", consumer, row)
		}
		exec(t, env, `delete from mesh.outbox`)
		return id
	}
	for range 3 {
		handled(&orders, "orders")
		handled(&bills, "bills") // under a longer message id
	}
	if n := len(append(orders.Twice(), bills.Twice()...)); n > 0 {
		t.Errorf("%d events were handled twice", n)
	}
	promtest.Check(t, promtest.Gather(t, relay.Collector()), map[string]float64{
		`jetmesh_outbox_duplicates_total{kind="former",schema="mesh"}`:  4,
		`jetmesh_outbox_duplicates_total{kind="foreign",schema="mesh"}`: 0,
	})
}

// A relay dies after it has published an event under an id of its own, and before it notes that.
func TestEventInPlaceOfAFormerOneIsStoredOnce(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	for name, lose := range map[string]func(t *testing.T, env *meshtest.Env){
		"the row is gone": func(t *testing.T, env *meshtest.Env) { exec(t, env, `delete from mesh.outbox`) },
		"the message is gone": func(t *testing.T, env *meshtest.Env) {
			exec(t, env, `delete from mesh.outbox`)
			if err := fixture.RelayJetStream(t, env.NC).PurgeStream("MESH_EVENTS"); err != nil {
				t.Fatal(err)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			env := meshtest.New(t)
			fixture.Own(t, env, "orders")
			_, stop := env.Relay(outbox.RelayConfig{})
			env.AwaitStatus(env.Write(fixture.Keyed("same"))[0].Row.ID, outbox.StatusDispatching)
			lose(t, env)
			id := env.Write(fixture.Keyed("same"))[0].Row.ID
			env.AwaitStatus(id, outbox.StatusDispatching)
			stop()
			exec(t, env, `update mesh.outbox set status = 'pending', tracked_status = null, stream_seq = null, published_at = null`)
			exec(t, env, `update mesh.meta set relay_low = 0`) // which follows the marks
			_, stop = env.Relay(outbox.RelayConfig{})
			env.AwaitStatus(id, outbox.StatusDispatching)
			stop()
			info, err := fixture.RelayJetStream(t, env.NC).StreamInfo("MESH_EVENTS")
			if err != nil {
				t.Fatal(err)
			}
			if info.State.LastSeq != 2 {
				t.Errorf("the stream got %d messages of 2 events", info.State.LastSeq)
			}
		})
	}
}
