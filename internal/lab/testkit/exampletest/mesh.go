package exampletest

import (
	"context"
	"log"

	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/mesh"
)

// Mesh starts a server and returns a mesh with its streams created.
func Mesh() (m *mesh.Mesh, stop func()) {
	url, stopServer := natstest.ForExample()
	nc, err := mesh.Connect(url)
	if err == nil {
		m, err = mesh.New(nc, mesh.Config{CreateStreams: true})
	}
	if err == nil {
		err = engine.Of(m).Topology.EnsureTopology(context.Background())
	}
	if err != nil {
		log.Fatal(err)
	}
	return m, func() {
		nc.Close()
		stopServer()
	}
}
