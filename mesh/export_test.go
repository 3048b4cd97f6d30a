//go:build full

package mesh

import "jetmesh/internal/engine/consume"

// Probe shows the state of the mesh's runners.
func (m *Mesh) Probe() consume.Probe { return consume.Probe{Pool: m.pool} }
