//go:build full

package mesh_test

import (
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/mesh"
)

func (e *env) awaitPull(subscription string) {
	e.t.Helper()
	await(e.t, "a pull request", func() bool { c := e.durable(subscription); return c != nil && c.NumWaiting > 0 })
}

// In a cluster, two heartbeats are missing after two seconds.
func TestStalledLineLeavesNoEventWaitingForAckWait(t *testing.T) {
	t.Parallel()
	cluster := natstest.Cluster(t)
	e := on(t, small, func(opts ...nats.Option) (*nats.Conn, error) { return mesh.Connect(cluster.URL(), opts...) })
	l := newLine(t, cluster.All[0].URL())
	plain, fn := script()
	e.handleOn(l.Mesh, withoutAckWait(mesh.Handle(mesh.RawRoute("mail", ordered), fn)))
	e.awaitPull("mail")
	l.stall(func() {
		over := time.After(3 * time.Second)
		e.publishMany(20, "mail")
		<-over
	})
	e.awaitSettled("mail", 20)
	if plain.count() != 20 || l.log.Has("was deleted") {
		t.Errorf("%d calls for 20 events; log:\n%s", plain.count(), &l.log)
	}
}
