//go:build soak

package delivery

import (
	"math/rand/v2"
	"testing"
	"time"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/outbox"
)

// Faults in random order, the loss of most servers and of all of them among these.
func TestSoakFaultsOfACluster(t *testing.T) {
	c := newChain(t)
	kill := func(nodes ...*natstest.Node) {
		for _, n := range nodes {
			n.Kill()
		}
		time.Sleep(rand.N(3 * time.Second)) // for less and more than an election takes
		for _, n := range nodes {
			if err := n.Restart(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
	}
	any := func() *natstest.Node { return c.cluster.All[rand.IntN(3)] }
	faults := []struct {
		name   string
		inject func()
	}{
		{"one is killed", func() { kill(any()) }},
		{"two are killed", func() { n := rand.IntN(3); kill(c.cluster.All[n], c.cluster.All[(n+1)%3]) }},
		{"all are killed", func() { kill(c.cluster.All...) }},
		{"the leader of JetStream is killed", func() { kill(c.cluster.MetaLeader()) }},
		{"one hangs", func() {
			n := any()
			if err := n.Pause(); err != nil {
				t.Fatal(err)
			}
			time.Sleep(rand.N(15 * time.Second))
			if err := n.Resume(); err != nil {
				t.Fatal(err)
			}
		}},
		{"the leader of the events steps down", func() { c.cluster.LeadStream("MESH_EVENTS", any()) }},
		{"one is restarted", func() {
			if err := any().Restart(t.Context()); err != nil {
				t.Fatal(err)
			}
		}},
	}
	for round, end := 0, time.Now().Add(5*time.Minute); time.Now().Before(end); round++ {
		f := faults[round%len(faults)]
		if round >= len(faults) {
			f = faults[rand.IntN(len(faults))]
		}
		if !t.Run(f.name, func(t *testing.T) {
			c.during(f.inject)
			c.cluster.AwaitCurrent()
			c.check(t)
		}) {
			return
		}
	}
}

func TestSoakRestartsAndAHangOfAClustersServers(t *testing.T) {
	c := newChain(t)
	c.withstand(t, []clusterFault{
		{"one server after the other is restarted", func(t *testing.T) {
			for _, n := range c.cluster.All {
				c.restart(t, n)
			}
		}},
		{"a server that leads everything hangs", func(t *testing.T) {
			n := c.idle()
			c.cluster.LeadStream("MESH_EVENTS", n)
			c.cluster.LeadConsumer("MESH_EVENTS", "own_orders", n)
			c.cluster.LeadStream("KV_mesh-failures", n)
			if err := n.Pause(); err != nil {
				t.Fatal(err)
			}
			meshtest.Await(t, "another leader", func() bool { return c.cluster.StreamLeader("MESH_EVENTS") != n })
			before := c.Count(outbox.StatusDispatched)
			meshtest.Await(t, "events to be dispatched without it", func() bool { return c.Count(outbox.StatusDispatched) > before })
			if err := n.Resume(); err != nil {
				t.Fatal(err)
			}
			c.cluster.AwaitCurrent()
		}},
	})
}
