package mesh

import (
	"github.com/prometheus/client_golang/prometheus"

	"jetmesh/internal/engine/consume"
)

// Collector tells Prometheus about the mesh's subscriptions. Register it once:
//
//	prometheus.MustRegister(m.Collector())
//
// Labels are names that are registered in the code; no event adds one. A scrape asks the server one question, at most every
// 5 s, and some for dead letters, however many subscriptions have them, at most every 30 s. It waits 3 s for the answers and then goes
// without. Several meshes in one process need [CollectorOf], or [prometheus.WrapRegistererWith] around their registries.
func (m *Mesh) Collector() prometheus.Collector {
	return CollectorOf(func() []*Mesh { return []*Mesh{m} })
}

// CollectorOf is [Mesh.Collector] of all meshes of a process, which may come and go. They are of one prefix and on one server, which is
// asked on the connection of the first; no two run a subscription of the same name. Without any mesh it tells the program's version alone.
func CollectorOf(meshes func() []*Mesh) prometheus.Collector {
	return consume.NewCollector(func() (pools []*consume.Pool) {
		for _, m := range meshes() {
			pools = append(pools, m.pool)
		}
		return pools
	})
}
