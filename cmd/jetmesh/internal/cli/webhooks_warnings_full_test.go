//go:build full

package cli

import (
	"context"
	"strings"
	"testing"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestEndpointForWrittenEventsIsWarnedOfATopic(t *testing.T) {
	t.Parallel()
	o := operatedWithHooks(t)
	o.Relay(outbox.RelayConfig{})
	placed := mesh.Topic[struct{}]{Type: "order.placed", AggregateType: "order"}
	o.Handle(mesh.Handle(placed.Subscriber("loyalty", mesh.FromOldest), func(context.Context, mesh.Delivery[struct{}]) error { return nil }))
	const create = "webhooks create --name n --url http://127.0.0.1 "
	warns := func(flags string) bool {
		code, _, errs := runCommand(t, strings.Fields(create+flags)...)
		if code != exitOK {
			t.Fatalf("%s: got code %d and %q", flags, code, errs)
		}
		return strings.Contains(errs, "gets no published events of order.placed")
	}
	meshtest.Await(t, "the warning", func() bool { return warns("--type order.placed") })
	for flags, want := range map[string]bool{
		"--type order.* --subscriber orders": true,
		"--topic order.placed":               false, "--type order.placed --subscriber loyalty": false, "--type invoice.sent": false, "": false,
	} {
		if warns(flags) != want {
			t.Errorf("%s: want the warning: %t", flags, want)
		}
	}

	_, _, errs := runCommand(t, strings.Fields(create+"--concurrency 5000 --max-attempts 5000")...)
	if n := strings.Count(errs, "must be at most 1,000"); n != 2 {
		t.Errorf("two errors are said %d times in %q", n, errs)
	}
}
