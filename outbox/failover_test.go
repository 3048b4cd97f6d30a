package outbox_test

import (
	"testing"

	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// A dump that was made while the relay worked has taken the place of its original, which had gone on.
func TestEffectsThatARestoredDumpLacksAreHadAgain(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	original := fixture.WithEffects(t)
	once := func(env *meshtest.Env) mesh.Subscription {
		return outbox.Handle(outbox.New(env.Pool), mesh.RawRoute("orders", mesh.AnyType), fixture.Effect)
	}
	_, stopHandler := original.Handle(once(original))
	stop := fixture.StartRelay(t, original)
	original.AwaitStatus(original.Write(meshtest.Event("orders"))[0].Row.ID, outbox.StatusDispatched)
	stopHandler()
	id := original.Write(meshtest.Event("orders"))[0].Row.ID
	original.AwaitStatus(id, outbox.StatusDispatching)
	stop()
	restored := original.Copy()
	exec(t, restored, `update mesh.meta set lease_holder = 'relay'`) // as it stands while one works

	stop = fixture.StartRelay(t, original)
	var m *mesh.Mesh
	m, stopHandler = original.Handle(once(original))
	original.AwaitStatus(id, outbox.StatusDispatched)
	stop()
	stopHandler()
	fixture.Adopt(t, fixture.Operator(restored, m))
	restored.Handle(once(restored))
	restored.Relay(outbox.RelayConfig{})
	restored.AwaitStatus(id, outbox.StatusDispatched)
	if n := fixture.EffectsOf(t, restored, id); n != 1 {
		t.Errorf("the event has %d effects", n)
	}
}
