//go:build full

package webhook_test

import (
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/webhook"
)

func TestOwnerKeepsRetryingUnlessItLimitsItsAttempts(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	env.Relay(outbox.RelayConfig{})
	const failures = 15
	write := func(consumer string, maxAttempts int) (id string) {
		var requests atomic.Int64
		r := newReceiver(t, func(w http.ResponseWriter, _ *http.Request, _ int) {
			if requests.Add(1) <= failures {
				w.WriteHeader(http.StatusConflict)
			}
		})
		env.Handle(webhook.Owner(webhook.TapConfig{
			Name: consumer, Consumers: []string{consumer}, Endpoint: endpoint(r.URL), MaxAttempts: maxAttempts,
			Backoff: mesh.Backoff{Base: time.Millisecond, Cap: time.Millisecond},
		})...)
		return env.Write(meshtest.Event(consumer))[0].Row.ID
	}
	env.AwaitStatus(write("billing", 0), outbox.StatusDispatched)
	write("limited", 3)
	m := env.NewMesh()
	meshtest.Await(t, "a dead letter after three attempts", func() bool {
		dead, _, err := engine.Of(m).DeadLetters.DeadLetters(t.Context(), meshtype.DeadFilter{}, 10, "")
		return err == nil && len(dead) == 1 && dead[0].Consumer == "limited" && dead[0].RetryCount == 3
	})
}
