//go:build full

package admin_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
)

//test:slow
func TestOutageAlertsAfterTwoMinutes(t *testing.T) {
	paged(t, func(t *testing.T, p *pagedMesh) {
		p.relay()
		p.serve(p.Pool)
		began := time.Now()
		// Each event fails six times within the test, so none uses up its ten attempts.
		down := mesh.RetryAfter(28*time.Second, errors.New("no answer"))
		failingUntil := func(consumer string, end time.Duration, then error) mesh.Subscription {
			return mesh.Handle(mesh.RawRoute(consumer, mesh.AnyType), func(_ context.Context, d mesh.Delivery[[]byte]) error {
				if d.AggregateID == "other" || time.Since(began) > end {
					return then
				}
				return down
			})
		}
		ledger := failingUntil("ledger", 3*time.Minute, nil)
		p.Mesh.Defaults.Tenant = "tenant"
		p.Handle(failingUntil("labels", 3*time.Minute, nil), ledger,
			failingUntil("brief", 100*time.Second, nil),
			returning("patient", mesh.RetryAfter(time.Minute, errors.New("too many requests"))),
			failingUntil("one-bad-event", time.Hour, nil),
			failingUntil("polling", time.Hour, mesh.Postpone(time.Hour, errors.New("not ready"))))
		p.Handle(failingUntil("one-bad-event", time.Hour, nil))
		time.Sleep(time.Second)
		for _, consumer := range []string{"labels", "ledger", "brief", "patient", "one-bad-event", "polling"} {
			p.Write(meshtest.Event(consumer))
		}

		time.Sleep(90 * time.Second)
		for _, consumer := range []string{"one-bad-event", "polling"} {
			other := meshtest.Event(consumer)
			other.AggregateID = "other"
			p.Write(other)
		}
		time.Sleep(25 * time.Second)
		p.expectAlerts()

		time.Sleep(time.Minute)
		p.expectAlerts("subscription.unhealthy: labels needs attention…has been failing for 2 minutes", "subscription.unhealthy: ledger needs attention")
	})
}
