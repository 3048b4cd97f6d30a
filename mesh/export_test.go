package mesh

// Probe shows the state of the mesh's runners.
func (m *Mesh) Probe() Probe { return Probe{Pool: m.pool} }
