package mesh

import (
	"jetmesh/internal/engine/bus"
	"jetmesh/mesh/meshtype"
)

// A Manager creates, compares and changes the streams of one mesh.
type Manager struct {
	bus           *bus.Bus
	configured    meshtype.Topology // a zero size is not compared with the stream
	createStreams bool              // missing streams are created at a start
}

// NewManager takes Topology and CreateStreams of mesh.Config.
func NewManager(b *bus.Bus, configured meshtype.Topology, createStreams bool) *Manager {
	return &Manager{bus: b, configured: configured, createStreams: createStreams}
}
