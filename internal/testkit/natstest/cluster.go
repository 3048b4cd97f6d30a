package natstest

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/testkit/natscluster"
)

// Nodes are a cluster of three servers, each a process of its own.
type Nodes struct {
	*natscluster.Cluster
	tb testing.TB
	js jetstream.JetStream
}

// A Node is one of them.
type Node = natscluster.Node

// Cluster starts three servers with empty stores that form a cluster, and waits until they do.
// All are killed when the test ends, however it ends. TestMain must begin with
// natsd.MaybeChildMain.
func Cluster(tb testing.TB) *Nodes {
	tb.Helper()
	dir := tb.TempDir()
	ctx, cancel := context.WithTimeout(context.Background(), startWithin)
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

// StreamLeader is the node that leads a stream, or a bucket's stream KV_<bucket>. It waits while
// there is none.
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

// ConsumerLeader is the node that leads a durable. It waits while there is none.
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

// MetaLeader is the node that creates streams and durables. It waits while there is none.
func (n *Nodes) MetaLeader() *Node {
	n.tb.Helper()
	return n.leader("JetStream", n.Meta)
}

// AwaitCurrent waits until all three nodes agree on the leader of JetStream and hold everything
// that they should of every stream and durable.
func (n *Nodes) AwaitCurrent() {
	n.tb.Helper()
	n.await("the whole cluster to be current", n.Behind)
}

// clusterPatience is long since it runs out only in a test that fails.
const clusterPatience = 100 * time.Second

// await polls inTheWay, which names the remaining obstacle, until it returns "".
func (n *Nodes) await(what string, inTheWay func(context.Context) string) {
	n.tb.Helper()
	for deadline := time.Now().Add(clusterPatience); ; time.Sleep(50 * time.Millisecond) {
		ctx, cancel := context.WithTimeout(n.tb.Context(), 2*time.Second)
		why := inTheWay(ctx)
		cancel()
		if why == "" {
			return
		}
		if time.Now().After(deadline) {
			n.tb.Fatalf("waited %s in vain for %s: %s", clusterPatience, what, why)
		}
	}
}
