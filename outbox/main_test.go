package outbox_test

import (
	"os"
	"testing"
	"time"

	"jetmesh/internal/devserver/natsd"
	"jetmesh/internal/testkit/leaktest"
	"jetmesh/internal/testkit/meshtest"
	"jetmesh/internal/testkit/pgtest"
)

// leaseTime is longer than a relay stands still on a machine that is busy with other tests.
const leaseTime = 15 * time.Second

// longGrace is for tests that count publishes: with the default, a server that stands still gets some of them twice.
const longGrace = time.Minute

func TestMain(m *testing.M) {
	natsd.MaybeChildMain()
	onceChildMain()
	limitChildMain()
	quick := &meshtest.Tuning
	quick.Lease = leaseTime
	quick.SettleTimeout = 3 * meshtest.Patience // a test that relies on this timeout fails
	quick.NATSOutage = 3 * time.Second
	quick.TrackInterval = 300 * time.Millisecond
	quick.ReclaimInterval, quick.TrimInterval = time.Second, time.Second
	quick.TrimSlice = 500
	quick.DecisionInterval, quick.LateCommandWindow = time.Second, time.Second
	quick.PurgeInterval = 2 * time.Second
	quick.RecordPurgeInterval = 4 * time.Second
	quick.ListInterval = time.Hour      // no test may rely on a full listing
	quick.DeadSweepInterval = time.Hour // tests of the purge need the letters
	os.Exit(leaktest.Run(func() int { return pgtest.Run(m) }))
}
