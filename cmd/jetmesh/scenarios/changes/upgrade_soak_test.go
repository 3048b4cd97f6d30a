//go:build soak

package changes

import (
	"maps"
	"slices"
	"testing"

	"jetmesh/internal/lab/testkit/clitest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/outbox"
)

// Each release leaves handled, sent and unsent events, and this release goes on from there. The users of Postgres and NATS
// keep the rights of 0.1.
func TestSoakUpgradeFromEachRelease(t *testing.T) {
	this := buildThis(t, "service")
	for _, name := range slices.Sorted(maps.Keys(commits)) {
		t.Run(name, func(t *testing.T) {
			earlier := buildEarlier(t, name, "service")
			d := &deployment{t: t, db: clitest.NewSecuredDatabase(t), nats: meshtest.StartFirstReleaseRoles(t)}
			d.install(earlier)
			relay, service := d.startRelay(earlier), d.startService(earlier)
			d.awaitMore("handled")
			d.stop(service)
			writer := d.startService(earlier, "CONSUMERS=others")
			d.awaitMore("mesh.outbox where status = 'dispatching'")
			d.stop(relay)
			d.awaitMore("mesh.outbox where status = 'pending'")
			d.stop(writer)

			d.operate(this, exitOK, "Tables: upgraded", "setup")
			relay, service = d.startRelay(this), d.startService(this, "QUIET=yes")
			written := d.count("mesh.outbox")
			meshtest.WithPool(t, d.db.Pool).AwaitCount(outbox.StatusDispatched, written)
			relay.probe.Await("/readyz", 200, "ready")
			d.stop(service)
			d.stop(relay)
			requireEachHandledOnce(t, d)
		})
	}
}
