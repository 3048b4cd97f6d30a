//go:build full

package admin_test

import (
	"context"
	"sync"
	"testing"

	"jetmesh/admin"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
)

// Whoever guesses tokens while NATS hangs does not keep the others out.
//
//test:slow
func TestStrangersLeaveRoomForOthers(t *testing.T) {
	t.Parallel()
	child := natstest.Child(t)
	nc, err := mesh.Connect(child.URL())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(nc.Close)
	meshtest.Await(t, "a connection", nc.IsConnected)
	s := serve(t, meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), nc), func(c *admin.Config) { c.MaxInFlight = 16 })
	if err := child.Pause(); err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	var guessing sync.WaitGroup
	defer guessing.Wait()
	defer stop()
	for range 30 {
		guessing.Go(func() {
			for ctx.Err() == nil {
				r := s.raw("POST", base+"/events/x/skip", "", []string{"Authorization: Bearer mesh_abcdefghij_ABCDEFGHIJKLMNOPQRSTUVWXYZ"})
				if r.status != 401 && r.status != 429 {
					t.Errorf("a stranger is answered %s; want 401 or 429", r)
				}
			}
		})
	}
	inARow := 0
	meshtest.Await(t, "20 answers in a row", func() bool {
		inARow++
		if s.raw("GET", "/openapi.json", "", nil).status != 200 {
			inARow = 0
		}
		return inARow == 20
	})
}
