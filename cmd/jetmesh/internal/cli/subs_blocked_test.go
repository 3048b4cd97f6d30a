package cli

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestSubsShowNamesBlockedAggregates(t *testing.T) {
	t.Parallel()
	server, nc := natstest.Start(t)
	o := operatedOn(t, meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), nc))
	o.Relay(outbox.RelayConfig{})
	ledger := mesh.Handle(mesh.RawRoute("ledger", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error {
		return mesh.RetryAfter(time.Hour, errors.New("closed"))
	})
	o.Handle(ledger)
	e := meshtest.Event("ledger")
	e.AggregateType = "account"
	e.AggregateID = "7"
	head := o.Write(e, e, e)[0].Row.ID
	// Only the outbox knows how many events wait.
	for flag, want := range map[string]string{"": "account/7: 2 behind event ", " --nats-url " + server.URL(): "account/7 by event "} {
		o.await(want+head, "subs show ledger"+flag)
		o.expect(exitOK, `"account/7"`, "", "subs show ledger -o json"+flag)
	}
}

func TestSubsShowNamesHeldAggregates(t *testing.T) {
	t.Parallel()
	server, nc := natstest.Start(t)
	o := operatedOn(t, meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), nc))
	setVariable(t, "JETMESH_DATABASE_URL", o.Pool.Config().ConnString())
	o.Relay(outbox.RelayConfig{})
	ledger := mesh.Handle(mesh.RawRoute("ledger", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error {
		return errors.New("closed")
	})
	o.Handle(ledger)
	e := meshtest.Event("ledger")
	e.AggregateType = "account"
	e.AggregateID = "7"
	e.MaxAttempts = 1
	head := o.Write(e, e, e)[0].Row.ID
	direct := " --nats-url " + server.URL()
	for flag, label := range map[string]string{"": "held       ", direct: "held        "} {
		o.await(label+"account/7: 2 behind event "+head, "subs show ledger"+flag)
		o.expect(exitOK, `"held":`, "", "subs show ledger -o json"+flag)
	}
	if out := o.expect(exitOK, head, "", "subs show ledger -o json"+direct); strings.Contains(out, "blockedKeys") {
		t.Errorf("a script would take the held aggregate for a retrying one:\n%s", out)
	}
}
