//go:build full

package serve

import (
	"testing"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/rs/zerolog"

	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/logtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestStartingRelayRepeatsAnUnansweredCreationOfAStream(t *testing.T) {
	t.Parallel()
	server, other := natstest.Start(t)
	nc, err := mesh.Connect(server.URL(), natstest.LoseFirstCreations(t, other)...)
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	unused, err := pgxpool.New(t.Context(), "")
	if err != nil {
		t.Fatal(err)
	}
	defer unused.Close()
	var log logtest.Log
	small := mesh.Topology{MaxBytes: 64 << 20, MaxDeadBytes: 32 << 20, MaxLedger: 32 << 20}
	_, m, err := NewRelay(t.Context(), new(settings.Settings), unused, nc, small, outbox.RelayConfig{}, zerolog.New(&log))
	if err != nil {
		t.Fatal(err)
	}
	if err := engine.Of(m).Topology.VerifyTopology(t.Context(), small); err != nil || !log.Has("cannot create or check the streams yet") {
		t.Errorf("the streams: %v; the log: %s", err, &log)
	}
}
