package topology

import (
	"cmp"
	"time"

	"jetmesh/internal/engine/bus"
	"jetmesh/mesh/meshtype"
)

// A Manager creates, compares and changes the streams of one mesh.
type Manager struct {
	bus           *bus.Bus
	configured    meshtype.Topology // a zero size is not compared with the stream
	createStreams bool              // create missing streams at startup
}

// New takes Topology and CreateStreams of mesh.Config.
func New(b *bus.Bus, configured meshtype.Topology, createStreams bool) *Manager {
	return &Manager{bus: b, configured: configured, createStreams: createStreams}
}

// withDefaults fills in unset fields, for streams that are to be created.
func withDefaults(t meshtype.Topology) meshtype.Topology {
	t.Replicas = cmp.Or(t.Replicas, 1)
	t.MaxBytes = cmp.Or(t.MaxBytes, 4<<30)
	t.MaxDeadBytes = cmp.Or(t.MaxDeadBytes, 1<<30)
	t.MaxLedger = cmp.Or(t.MaxLedger, 512<<20)
	t.DedupeWindow = cmp.Or(t.DedupeWindow, 2*time.Minute)
	t.AuditRetention = cmp.Or(t.AuditRetention, 365*24*time.Hour)
	return t
}
