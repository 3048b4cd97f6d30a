//go:build full

package admin_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestOverviewNamesASubscriptionThatOnlyRetryForKeepsGoing(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	env := meshtest.New(t)
	s := serve(t, env)
	sub := mesh.Handle(mesh.RawRoute("labels", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { return errors.New("no answer") })
	sub.MaxAttempts = 1
	sub.RetryFor = time.Hour
	env.Handle(sub)
	env.Relay(outbox.RelayConfig{})
	env.Write(meshtest.Event("labels"))
	for _, want := range []string{`"errorCode":"subscription_retrying"`, `labels has been failing for`, `"state":"attention"`} {
		s.awaitText(base+"/overview", want)
	}
}
