package meshtest

import (
	"context"
	"log"

	"jetmesh/internal/testkit/natstest"
	"jetmesh/mesh"
)

// MeshForExample starts a server and returns a mesh with its streams created, for an example, which has no testing.TB.
func MeshForExample() (m *mesh.Mesh, stop func()) {
	url, stopServer := natstest.ForExample()
	nc, err := mesh.Connect(url)
	if err == nil {
		m, err = mesh.New(nc, mesh.Config{CreateStreams: true})
	}
	if err == nil {
		err = m.EnsureTopology(context.Background())
	}
	if err != nil {
		log.Fatal(err)
	}
	return m, func() {
		nc.Close()
		stopServer()
	}
}
