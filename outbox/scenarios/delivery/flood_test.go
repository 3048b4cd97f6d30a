//go:build full

package delivery

import (
	"testing"

	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/outbox"
)

// Very many events of some consumers, taken or not, keep those of others waiting for no more than a batch, and are not touched before.
func TestFloodForOneConsumerDelaysNoOther(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	js := fixture.RelayJetStream(t, env.NC)
	fixture.Own(t, env, "lazy") // its events go out, and nobody takes them
	var here, line, away fixture.Sink
	ordered := line.On("line")
	env.Handle(meshtest.Unordered(here.On("here")), ordered)
	for _, durable := range []string{"own_here", "own_line"} {
		meshtest.Await(t, durable, func() bool { _, err := js.ConsumerInfo("MESH_EVENTS", durable); return err == nil })
	}
	const flood = 1000
	fixture.InsertBulk(t, env, "away", 10, flood)
	fixture.InsertBulk(t, env, "lazy", 10, flood)
	written := env.Write(meshtest.Event("here"), meshtest.Event("line"))
	tx := fixture.Begin(t, env.Pool)
	if _, err := tx.Exec(t.Context(), `select from mesh.outbox where consumer = 'away' for update`); err != nil {
		t.Fatal(err)
	}
	_, stop := env.Relay(outbox.RelayConfig{BatchSize: 10})
	meshtest.Await(t, "the events behind the flood", func() bool { return here.Has(written[0].Row.ID) && line.Has(written[1].Row.ID) })
	for _, consumer := range []string{"here", "line"} {
		msg, err := js.GetLastMsg("MESH_EVENTS", "mesh.events."+consumer+".>")
		if err != nil {
			t.Fatal(err)
		}
		if msg.Sequence > flood/2 {
			t.Errorf("the event for %s came after %d others", consumer, msg.Sequence-1)
		}
	}
	if err := tx.Rollback(t.Context()); err != nil {
		t.Fatal(err)
	}
	stop() // what it has passed the next one finds
	env.Relay(outbox.RelayConfig{})
	env.Handle(away.On("away"))
	meshtest.Await(t, "the flood to be handled", func() bool { return away.Count() == flood })
	if n := len(away.Twice()) + len(here.Twice()) + len(line.Twice()); n > 0 {
		t.Errorf("%d events came twice", n)
	}
}
