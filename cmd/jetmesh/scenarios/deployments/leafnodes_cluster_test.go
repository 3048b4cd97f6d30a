//go:build full

package deployments

import (
	"bytes"
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"jetmesh/internal/devserver/freeport"
	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// startLeafOfCluster starts a hub of three servers with the mesh's streams, and a leaf node.
func startLeafOfCluster(t *testing.T) (hub, leaf companyNATS) {
	t.Helper()
	at := func(url, domain string) companyNATS {
		return companyNATS{domain: domain, login: func(mesh.Role) (string, string) { return url, "" }}
	}
	routes := []int{freeport.Take(), freeport.Take(), freeport.Take()}
	var link int
	for i, route := range routes {
		link = freeport.Take()
		s := startNATS(t, fmt.Sprintf(`server_name: hub%d
			jetstream { max_file_store: 4GB, domain: hub }
			cluster { name: hub, listen: "127.0.0.1:%d", routes: ["nats://127.0.0.1:%d", "nats://127.0.0.1:%d"] }
			leafnodes { listen: "127.0.0.1:%d" }`, i, route, routes[(i+1)%3], routes[(i+2)%3], link))
		hub = at(s.ClientURL(), "")
	}
	admin, topology := hub.mesh(t, mesh.RoleAdmin, mesh.Config{}), meshtest.Topology
	topology.Replicas = 3
	meshtest.Await(t, "the cluster to create the streams", func() bool {
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		return engine.Of(admin).Topology.ApplyTopology(ctx, topology) == nil
	})
	s := startNATS(t, fmt.Sprintf(`server_name: leaf
		leafnodes { remotes: [{url: "nats://127.0.0.1:%d"}] }`, link))
	meshtest.Await(t, "the hub's subjects to reach the leaf node", func() bool {
		return s.GlobalAccount().SubscriptionInterest("mesh.outcomes.a") && s.GlobalAccount().SubscriptionInterest("$JS.hub.API.INFO")
	})
	return hub, at(s.ClientURL(), "hub")
}

// A cluster delivers a message only once it has replicated the delivery, but sends a request's status at once.
func TestEventsThatFitALeafNodeOfAClusterAreNotTakenForTooLarge(t *testing.T) {
	t.Parallel()
	l := &linkedMesh{Env: meshtest.WithPool(t, pgtest.Pool(t, meshtest.Migrate)), t: t, handled: map[string]int{}}
	l.hub, l.leaf = startLeafOfCluster(t)
	atHub := l.hub.mesh(t, mesh.RoleHandler, mesh.Config{})
	var pulls, discards atomic.Int64
	must(atHub.Conn().Subscribe("$JS.>", func(msg *nats.Msg) {
		if !strings.HasSuffix(msg.Subject, "MSG.NEXT."+atHub.Names.EventsStream()+"."+atHub.Names.OwnerDurable("orders")) {
			return
		}
		pulls.Add(1)
		if !bytes.Contains(msg.Data, []byte("max_bytes")) { // only the request that delivers a message to nobody has no limit
			discards.Add(1)
		}
	}))(t)
	if err := engine.Of(atHub).Place(t.Context(), l.subscription(nil)); err != nil {
		t.Fatal(err)
	}
	l.relay(l.hub)
	const events = 36
	for range events {
		l.write(800_000)
	}
	l.handle(l.leaf, l.subscription(nil))
	meshtest.Await(t, "all events to be handled", func() bool { return discards.Load() > 0 || l.Count(outbox.StatusDispatched) == events })
	if pulls.Load() == 0 || discards.Load() > 0 {
		t.Errorf("%d of %d pull requests took a message for too large", discards.Load(), pulls.Load())
	}
}
