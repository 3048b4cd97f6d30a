//go:build full

package recovery

import (
	"context"
	"errors"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/uuid"

	"jetmesh/internal/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/outbox/internal/testkit/fixture"
)

// One event goes to one tap again, after a success and after its last failure; neither its row nor its owner see anything of it.
func TestEventIsRedeliveredToOneTapAlone(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	env.Relay(outbox.RelayConfig{})
	var mu sync.Mutex
	calls, broken := map[string]int{}, false
	count := func(name string) mesh.Handler {
		return func(context.Context, mesh.Delivery[[]byte]) error {
			mu.Lock()
			defer mu.Unlock()
			calls[name]++
			if name == "hook" && broken {
				return mesh.Permanent(errors.New("gone"))
			}
			return nil
		}
	}
	called := func(name string) int {
		mu.Lock()
		defer mu.Unlock()
		return calls[name]
	}
	m, _ := env.Handle(mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), count("owner")), mesh.Tap("hook", mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), count("hook"))),
		mesh.Tap("other", mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), count("other"))))
	id := env.Write(meshtest.Event("orders"))[0].Row.ID
	env.AwaitStatus(id, outbox.StatusDispatched)
	meshtest.Await(t, "both taps", func() bool { return called("hook") == 1 && called("other") == 1 })
	before, _ := env.Row(id)

	op, act := fixture.Operator(env, m), outbox.Action{By: "ann", Reason: "they lost it", ResetRetries: true}
	again := func(want int, status string) {
		t.Helper()
		if err := op.Redeliver(t.Context(), "hook", id, act); err != nil {
			t.Fatal(err)
		}
		meshtest.Await(t, "the tap to have it again", func() bool { return called("hook") == want })
		meshtest.Await(t, "its record to be "+status, func() bool {
			rec, _, err := m.Record(t.Context(), "hook", id)
			return err == nil && rec != nil && rec.Status == status && rec.Generation == want-1 && rec.DecidedBy == "ann"
		})
	}
	again(2, mesh.RecordDispatched)
	mu.Lock()
	broken = true
	mu.Unlock()
	again(3, mesh.RecordFailed)
	mu.Lock()
	broken = false
	mu.Unlock()
	again(4, mesh.RecordDispatched)

	state := (*outbox.StateError)(nil)
	for _, tap := range []string{"orders", "hook"} {
		stock := env.Write(meshtest.Event("stock"))[0].Row.ID
		if err := op.Redeliver(t.Context(), tap, stock, act); !errors.As(err, &state) {
			t.Errorf("an event of another consumer to %s: %v", tap, err)
		}
	}
	if err := op.Redeliver(t.Context(), "nobody", id, act); !errors.Is(err, mesh.ErrNoSubscription) {
		t.Errorf("to nobody: %v", err)
	}
	if err := op.Redeliver(t.Context(), "hook", uuid.NewString(), act); !errors.Is(err, outbox.ErrNotFound) {
		t.Errorf("an event that is not there: %v", err)
	}
	after, _ := env.Row(id)
	if diff := cmp.Diff(before, after); diff != "" || called("owner") != 1 || called("other") != 1 {
		t.Errorf("others saw it: %d, %d, %s", called("owner"), called("other"), diff)
	}
}
