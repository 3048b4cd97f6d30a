//go:build soak

package changes

import (
	"context"
	"errors"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"jetmesh/internal/testkit/meshtest"
	"jetmesh/internal/testkit/natstest"
	"jetmesh/internal/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

const seventhReleaseCommit = "86e2513cf71d383c6ecfec6a8e3d6c8b4b1cb17c"

// A relay that took the report of a wait for a postponement would send the event again, behind its followers.
func TestSoakRelayOf07IgnoresWhyAnOrderedEventWaits(t *testing.T) {
	seventh := buildRelease(t, "seventh", checkOut(t, seventhReleaseCommit, "service"), "service")
	server, nc := natstest.Start(t)
	env := meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), nc)
	relay := exec.CommandContext(t.Context(), filepath.Join(seventh.dir, "jetmesh"), "serve", "--roles", "relay", "--listen", "127.0.0.1:0",
		"--nats-url", server.URL(), "--database-url", env.Pool.Config().ConnString())
	relay.Stderr = t.Output()
	if err := relay.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = relay.Wait() }) // the context has killed it

	var mu sync.Mutex
	var handled []string
	runs := map[string]int{}
	sub := mesh.Handle(mesh.RawRoute("shipping", mesh.AnyType), func(_ context.Context, d mesh.Delivery[[]byte]) error {
		mu.Lock()
		defer mu.Unlock()
		runs[d.ID]++
		switch runs[d.ID] {
		case 2:
			return mesh.RetryAfter(time.Second, errors.New("the carrier is down"))
		case 1, 3:
			return mesh.Postpone(time.Second, errors.New("not paid yet"))
		}
		handled = append(handled, d.ID)
		return nil
	})
	sub.Ordered = true
	env.Handle(sub)
	var ids []string
	for _, w := range env.Write(meshtest.Event("shipping"), meshtest.Event("shipping"), meshtest.Event("shipping")) {
		ids = append(ids, w.Row.ID)
	}
	env.AwaitCount(outbox.StatusDispatched, len(ids))

	mu.Lock()
	defer mu.Unlock()
	m := env.NewMesh()
	stream, err := m.JetStream().Stream(t.Context(), m.Names.EventsStream())
	if err != nil {
		t.Fatal(err)
	}
	if sent := stream.CachedInfo().State.LastSeq; sent != 3 || !slices.Equal(handled, ids) {
		t.Errorf("the relay sent %d messages, and the handler got %v; want 3 and %v", sent, handled, ids)
	}
}
