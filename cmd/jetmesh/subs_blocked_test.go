package main

import (
	"context"
	"errors"
	"testing"
	"time"

	"jetmesh/internal/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestSubsShowNamesBlockedAggregates(t *testing.T) {
	o := operated(t)
	o.Relay(outbox.RelayConfig{})
	ledger := mesh.OnRaw("ledger", mesh.AnyType, func(context.Context, mesh.Delivery[[]byte]) error {
		return mesh.RetryAfter(time.Hour, errors.New("closed"))
	})
	ledger.Ordered = true
	o.Handle(ledger)
	e := meshtest.Event("ledger")
	e.AggregateType, e.AggregateID = "account", "7"
	head := o.Write(e, e, e)[0].Row.ID
	for _, server := range []string{"", " --nats-url " + o.NC.ConnectedUrl()} {
		o.await("account/7: 2 behind event "+head, "subs show ledger"+server)
		o.expect(exitOK, `"account/7"`, "", "subs show ledger -o json"+server)
	}
}
