//go:build full

package cli

import (
	"context"
	"strings"
	"testing"

	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestEndpointForWrittenEventsIsWarnedOfATopic(t *testing.T) {
	t.Parallel()
	o := operatedWithHooks(t)
	o.Relay(outbox.RelayConfig{})
	placed := mesh.Topic[struct{}]{Type: "order.placed", AggregateType: "order"}
	o.Handle(mesh.Handle(placed.Subscriber("loyalty", mesh.FromOldest), func(context.Context, mesh.Delivery[struct{}]) error { return nil }))
	o.await("loyalty", "topics ls")
	for flags, want := range map[string]bool{
		"--type order.placed": true, "--type order.* --subscriber orders": true,
		"--topic order.placed": false, "--type order.placed --subscriber loyalty": false, "--type invoice.sent": false, "": false,
	} {
		code, _, errs := runCommand(t, strings.Fields("webhooks create --name n --url http://127.0.0.1 "+flags)...)
		if code != exitOK || strings.Contains(errs, "gets no published events of order.placed") != want {
			t.Errorf("%s: got code %d and %q, want the warning: %t", flags, code, errs, want)
		}
	}

	_, _, errs := runCommand(t, strings.Fields("webhooks create --name n --url http://127.0.0.1 --concurrency 5000 --max-attempts 5000")...)
	if n := strings.Count(errs, "must be at most 1,000"); n != 2 {
		t.Errorf("two errors are said %d times in %q", n, errs)
	}
}
