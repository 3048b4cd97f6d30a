package outbox_test

import (
	"os"
	"testing"
	"time"

	"jetmesh/internal/devserver/natsd"
	"jetmesh/internal/testkit/leaktest"
	"jetmesh/internal/testkit/meshtest"
	"jetmesh/internal/testkit/pgtest"
	"jetmesh/outbox"
)

// LeaseTime is longer than a relay stands still on a machine that is busy with other tests.
const leaseTime = 15 * time.Second

const trackInterval = 300 * time.Millisecond

// longGrace is for tests that count publishes: with the default, a server that stands still gets some of them twice.
const longGrace = time.Minute

func TestMain(m *testing.M) {
	natsd.MaybeChildMain()
	onceChildMain()
	limitChildMain()
	outbox.SetLeaseTime(leaseTime)
	outbox.SetSettleTimeout(3 * meshtest.Patience) // whoever counts on its end fails
	outbox.SetTrackInterval(trackInterval)
	outbox.SetReclaimInterval(300 * time.Millisecond)
	outbox.SetNATSOutageTimeout(3 * time.Second)
	outbox.SetListInterval(time.Hour) // nobody waits for it
	outbox.SetTrimSlice(500)
	outbox.SetTrimInterval(300 * time.Millisecond)
	outbox.SetDecisionSweep(time.Second)
	outbox.SetDeadSweep(time.Hour) // tests of the purge need the letters
	outbox.SetLateCommandWindow(time.Second)
	outbox.SetPurgeIntervals(2*time.Second, 4*time.Second)
	os.Exit(leaktest.Run(func() int { return pgtest.Run(m) }))
}
