package outbox_test

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"jetmesh/internal/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

const sourceID = `select source_id::text from mesh.meta`

func adopt(t *testing.T, op outbox.Operator, further ...string) outbox.Adoption {
	t.Helper()
	a, err := op.Adoption(t.Context(), further...)
	if err == nil {
		err = op.Adopt(t.Context(), a)
	}
	if err != nil {
		t.Fatal(err)
	}
	if again, err := op.Adoption(t.Context(), further...); err != nil || again.Needed() {
		t.Errorf("there is still something to adopt: %+v, %v", again, err)
	}
	return a
}

// began runs a relay until it works, also on a copy.
func began(t *testing.T, env *meshtest.Env) (stop func()) {
	t.Helper()
	if _, err := outbox.DefaultSchema.AdoptCopy(t.Context(), env.Pool); err != nil {
		t.Fatal(err)
	}
	r, stopRelay := env.Relay(outbox.RelayConfig{})
	meshtest.Await(t, "the relay to work", func() bool { return r.Stats().Active })
	js, durable := relayJetStream(t, env.NC), mesh.Names{}.OutcomesDurable(scan[string](t, env, sourceID))
	meshtest.Await(t, "it to pull outcomes, by which an adoption knows of it", func() bool {
		info, err := js.ConsumerInfo("MESH_OUTCOMES", durable)
		return err == nil && info.NumWaiting > 0
	})
	return func() {
		stopRelay()
		gaveBack(t, env) // a copy with a lease in it counts as incomplete
	}
}

// The copies of an outbox that has former ids leave these to it.
func TestCopyOfAnAdoptedOutboxTakesNothingFromIt(t *testing.T) {
	t.Parallel()
	first := meshtest.New(t)
	began(t, first)()
	second := first.Copy()
	began(t, second)()
	op := operator(second, second.NewMesh())
	adopt(t, op)
	ids := []string{scan[string](t, first, sourceID), scan[string](t, second, sourceID)}
	third := second.Copy()
	stop := began(t, third)
	is, err := outbox.DefaultSchema.Sources(t.Context(), third.Pool)
	if err != nil || len(is.Former) > 0 || !slices.Equal(is.Original, ids) || slices.Contains(ids, is.Source) {
		t.Errorf("sources %+v, %v; the original is %v; want those as Original, no former id, and a new source", is, err, ids)
	}
	began(t, second)
	_, err = operator(third, op.Mesh).Adoption(t.Context())
	if refused := (*outbox.AdoptionError)(nil); !errors.As(err, &refused) || !slices.Contains(ids, refused.Source) || !strings.Contains(refused.Reason, "stop that relay") {
		t.Errorf("an original that works: %v", err)
	}
	stop()
}
