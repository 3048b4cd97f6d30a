//go:build full

package recovery

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/uuid"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/operator"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/webhook"
)

// The event goes to one endpoint again, after a success and after its last failure.
func TestEventIsRedeliveredToOneEndpointAlone(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	env.Relay(outbox.RelayConfig{})
	var calls fixture.Runs
	var broken atomic.Bool
	partners := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if broken.Load() {
			w.WriteHeader(http.StatusBadRequest)
		}
		calls.Add(r.URL.Path[1:])
	}))
	t.Cleanup(partners.Close)
	called := calls.Count
	m, _ := env.Handle(mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error {
		calls.Add("owner")
		return nil
	}))
	create := func(name string) (queue string) {
		settings := webhook.Endpoint{URL: partners.URL + "/" + name, Signing: new(false), RetryClientErrors: new(false)}
		e, err := endpoints.NewRegistry(m).Create(t.Context(), endpoints.Endpoint{Name: name, Consumers: []string{"orders"}, Types: []string{"order.*"}, Settings: settings}, "ann")
		requireNoError(t, err)
		requireNoError(t, endpoints.NewRegistry(m).Place(t.Context(), &e))
		return endpoints.SubscriptionOf(e.ID)
	}
	hook := create("hook")
	create("other")
	runner, err := endpoints.NewRunner(endpoints.RunnerConfig{Conn: env.NC, Mesh: mesh.Config{Logger: env.Log}, Client: webhook.ClientConfig{AllowedHosts: []string{"127.0.0.1"}}})
	requireNoError(t, err)
	env.Run("runner", runner.Run)
	id := env.Write(meshtest.Event("orders"))[0].Row.ID
	meshtest.Await(t, "the owner and both endpoints", func() bool {
		row, _ := env.Row(id)
		return row.Status == outbox.StatusDispatched && row.Attempt == 1 && called("hook") == 1 && called("other") == 1
	})
	before, _ := env.Row(id)

	op, act := fixture.Operator(env, m), operator.Action{By: "ann", Reason: "they lost it", ResetRetries: true}
	again := func(want int, status string) {
		t.Helper()
		if err := op.Redeliver(t.Context(), hook, id, act); err != nil {
			t.Fatal(err)
		}
		meshtest.Await(t, "the endpoint to have it again", func() bool { return called("hook") == want })
		meshtest.Await(t, "its record to be "+status, func() bool {
			rec, _, err := engine.Of(m).Ledger.Record(t.Context(), hook, id)
			return err == nil && rec != nil && rec.Status == status && rec.Generation == want-1 && rec.DecidedBy == "ann"
		})
	}
	again(2, meshtype.RecordDispatched)
	broken.Store(true)
	again(3, meshtype.RecordFailed)
	broken.Store(false)
	again(4, meshtype.RecordDispatched)

	state := (*operator.StateError)(nil)
	if err := op.Redeliver(t.Context(), hook, env.Write(meshtest.Event("stock"))[0].Row.ID, act); !errors.As(err, &state) {
		t.Errorf("an event of another consumer: %v", err)
	}
	if err := op.Redeliver(t.Context(), "orders", id, act); !errors.As(err, &state) {
		t.Errorf("to the owner: %v", err)
	}
	if err := op.Redeliver(t.Context(), "nobody", id, act); !errors.Is(err, mesh.ErrNoSubscription) {
		t.Errorf("to nobody: %v", err)
	}
	if err := op.Redeliver(t.Context(), hook, uuid.NewString(), act); !errors.Is(err, outbox.ErrNotFound) {
		t.Errorf("an event that is not there: %v", err)
	}
	after, _ := env.Row(id)
	if diff := cmp.Diff(before, after); diff != "" || called("owner") != 1 || called("other") != 1 {
		t.Errorf("others saw it: %d, %d, %s", called("owner"), called("other"), diff)
	}
}
