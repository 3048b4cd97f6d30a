package natstest

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/lab/testkit/natscluster"
	"jetmesh/internal/lab/testkit/tier"
)

// Nodes is a test's cluster of three servers, each in its own process.
type Nodes struct {
	*natscluster.Cluster
	tb testing.TB
	js jetstream.JetStream
}

// A Node is one server of a cluster.
type Node = natscluster.Node

// Cluster starts three servers with empty stores, and waits until they have formed a cluster. They are killed when the
// test ends. TestMain must call natsd.MaybeChildMain first.
func Cluster(tb testing.TB) *Nodes {
	tb.Helper()
	tier.RequireFull(tb, "a NATS cluster")
	dir := tb.TempDir()
	ctx, cancel := context.WithTimeout(context.Background(), startTimeout)
	defer cancel()
	cluster, err := natscluster.Start(ctx, dir)
	if err != nil {
		tb.Fatalf("%v (does TestMain begin with natsd.MaybeChildMain()?)", err)
	}
	tb.Cleanup(cluster.Close)
	n := &Nodes{Cluster: cluster, tb: tb}
	nc, err := n.Connect()
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(nc.Close)
	if n.js, err = jetstream.New(nc); err != nil {
		tb.Fatal(err)
	}
	n.AwaitCurrent()
	return n
}

// StreamLeader returns the node that leads a stream, waiting for an election if necessary. A bucket's stream is named
// KV_<bucket>.
func (n *Nodes) StreamLeader(stream string) *Node {
	n.tb.Helper()
	return n.leader("stream "+stream, func(ctx context.Context) (*jetstream.ClusterInfo, error) {
		s, err := n.js.Stream(ctx, stream)
		if err != nil {
			return nil, err
		}
		return s.CachedInfo().Cluster, nil
	})
}

// ConsumerLeader returns the node that leads a durable, waiting for an election if necessary.
func (n *Nodes) ConsumerLeader(stream, durable string) *Node {
	n.tb.Helper()
	return n.leader("durable "+durable, func(ctx context.Context) (*jetstream.ClusterInfo, error) {
		c, err := n.js.Consumer(ctx, stream, durable)
		if err != nil {
			return nil, err
		}
		return c.CachedInfo().Cluster, nil
	})
}

func (n *Nodes) leader(of string, info func(context.Context) (*jetstream.ClusterInfo, error)) (found *Node) {
	n.tb.Helper()
	n.await("a leader of "+of, func(ctx context.Context) string {
		c, err := info(ctx)
		if err != nil {
			return err.Error()
		}
		for _, node := range n.All {
			if c != nil && node.Name == c.Leader {
				found = node
				return ""
			}
		}
		return fmt.Sprintf("%+v", c)
	})
	return found
}

// LeadStream makes a node the leader of a stream.
func (n *Nodes) LeadStream(stream string, node *Node) {
	n.tb.Helper()
	n.lead("STREAM.LEADER.STEPDOWN."+stream, node, func() *Node { return n.StreamLeader(stream) })
}

// LeadConsumer makes a node the leader of a durable.
func (n *Nodes) LeadConsumer(stream, durable string, node *Node) {
	n.tb.Helper()
	n.lead("CONSUMER.LEADER.STEPDOWN."+stream+"."+durable, node, func() *Node { return n.ConsumerLeader(stream, durable) })
}

func (n *Nodes) lead(api string, node *Node, leader func() *Node) {
	n.tb.Helper()
	n.await(node.Name+" to lead "+api, func(ctx context.Context) string {
		is := leader()
		if is == node {
			return ""
		}
		body := fmt.Appendf(nil, `{"placement":{"preferred":%q}}`, node.Name)
		msg, err := n.js.Conn().RequestWithContext(ctx, jetstream.DefaultAPIPrefix+api, body)
		if err != nil {
			return err.Error()
		}
		return is.Name + " leads: " + string(msg.Data)
	})
}

// MetaLeader returns JetStream's meta leader, which creates streams and durables. It waits for an election if
// necessary.
func (n *Nodes) MetaLeader() *Node {
	n.tb.Helper()
	return n.leader("JetStream", n.Meta)
}

// AwaitCurrent waits until all three nodes agree on the meta leader and have caught up on every stream and durable.
func (n *Nodes) AwaitCurrent() {
	n.tb.Helper()
	n.await("the whole cluster to be current", n.Behind)
}

// clusterTimeout bounds each wait for the cluster. It is generous, since only a failing test waits this long.
const clusterTimeout = 100 * time.Second

// await polls obstacle until it returns "". On timeout it fails the test with the last obstacle.
func (n *Nodes) await(what string, obstacle func(context.Context) string) {
	n.tb.Helper()
	for deadline := time.Now().Add(clusterTimeout); ; time.Sleep(50 * time.Millisecond) {
		ctx, cancel := context.WithTimeout(n.tb.Context(), 2*time.Second)
		why := obstacle(ctx)
		cancel()
		if why == "" {
			return
		}
		if time.Now().After(deadline) {
			n.tb.Fatalf("waited %s in vain for %s: %s", clusterTimeout, what, why)
		}
	}
}
