package mesh

import (
	"github.com/prometheus/client_golang/prometheus"

	"jetmesh/internal/engine/consume"
)

// Collector returns a Prometheus collector for the mesh's subscriptions. Register it once:
//
//	prometheus.MustRegister(m.Collector())
//
// Label values come from the registered handlers, never from events. A scrape makes one request to the server at most
// every 5 s, and a few for all dead letters at most every 30 s. It waits up to 3 s for the replies, then continues
// without them. Several meshes in one process need [CollectorOf], or [prometheus.WrapRegistererWith] around their
// registries.
func (m *Mesh) Collector() prometheus.Collector {
	return CollectorOf(func() []*Mesh { return []*Mesh{m} })
}

// CollectorOf is [Mesh.Collector] for all meshes of a process; the list may change between scrapes. The meshes must
// share a prefix and a server, and no two may run a subscription of the same name. The collector queries the server on
// the first mesh's connection. With no mesh it exports only the program's version.
func CollectorOf(meshes func() []*Mesh) prometheus.Collector {
	return consume.NewCollector(func() (pools []*consume.Pool) {
		for _, m := range meshes() {
			pools = append(pools, m.pool)
		}
		return pools
	})
}
