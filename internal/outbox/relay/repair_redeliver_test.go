//go:build full

package relay

import (
	"testing"
	"time"

	"github.com/rs/zerolog"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/tuning"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/mesh"
)

// A new session would begin the recovery again, and might never finish it while NATS servers restart.
func TestRecoveryOutlastsAShortOutageOfNATS(t *testing.T) {
	t.Parallel()
	_, nc := natstest.Start(t)
	m, err := mesh.New(nc, mesh.Config{})
	if err != nil {
		t.Fatal(err)
	}
	relay := &Relay{m: m, tuning: tuning.Default()}
	r := &recovery{session: &session{Relay: relay}}

	relay.tuning.NATSOutage = 0
	if _, err := r.recheckRecords(t.Context()); err == nil {
		t.Fatal("the recovery has ended without its failure records")
	}

	relay.tuning.NATSOutage = time.Minute
	relay.log = zerolog.New(nil).Hook(zerolog.HookFunc(func(*zerolog.Event, zerolog.Level, string) {
		if err := engine.Of(m).Topology.ApplyTopology(t.Context(), mesh.Topology{MaxBytes: 64 << 20, MaxDeadBytes: 64 << 20, MaxLedger: 64 << 20}); err != nil {
			t.Error(err)
		}
	}))
	if _, err := r.recheckRecords(t.Context()); err != nil {
		t.Errorf("the recovery has not waited for its failure records: %v", err)
	}
}
