//go:build full

package delivery

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// A clusterChain is an outbox, its relay and a handler on a cluster of three servers, with everything
// stored three times; relay and handler have connections of their own.
type clusterChain struct {
	*meshtest.Env
	cluster  *natstest.Nodes
	relay    *outbox.Relay
	handlers *nats.Conn
	stream   jetstream.Stream

	mu      sync.Mutex
	calls   map[string]int // by event
	written []written
}

type written struct {
	id       string
	failures int
}

func newChain(t *testing.T) *clusterChain {
	t.Helper()
	cluster := natstest.Cluster(t)
	connect := func() *nats.Conn {
		nc, err := mesh.Connect(cluster.URL(), nats.ReconnectWait(50*time.Millisecond))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(nc.Close)
		return nc
	}
	c := &clusterChain{cluster: cluster, handlers: connect(), calls: map[string]int{}}
	c.Env = meshtest.OnCluster(t, pgtest.Pool(t, meshtest.Migrate), connect())
	c.relay, _ = c.Relay(outbox.RelayConfig{})
	handling := *c.Env
	handling.NC = c.handlers
	sub := mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(_ context.Context, d mesh.Delivery[[]byte]) error {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.calls[d.ID]++
		var failures int
		if _, err := fmt.Sscanf(d.AggregateID, "fails-%d", &failures); err != nil {
			return mesh.Permanent(err)
		}
		if d.Attempt <= failures {
			return mesh.RetryAfter(200*time.Millisecond, errors.New("boom"))
		}
		return nil
	})
	sub.AckWait = 3 * time.Second // what a lost leader's deliveries or answers cost
	m, _ := handling.Handle(sub)
	var err error
	if c.stream, err = m.JetStream().Stream(t.Context(), m.Names.EventsStream()); err != nil {
		t.Fatal(err)
	}
	c.Write(c.events(1)...)
	c.AwaitCount(outbox.StatusDispatched, 1)
	return c
}

// events of which each tenth fails once and each fiftieth three times.
func (c *clusterChain) events(n int) []mesh.Event {
	list := make([]mesh.Event, n)
	for i := range list {
		list[i] = meshtest.Separate("orders")
		list[i].AggregateID = fmt.Sprintf("fails-%d/%s", failuresOf(i), list[i].AggregateID)
	}
	return list
}

func failuresOf(i int) int {
	switch {
	case i%50 == 7:
		return 3
	case i%10 == 3:
		return 1
	}
	return 0
}

// Write notes what was committed.
func (c *clusterChain) Write(events ...mesh.Event) {
	for _, w := range c.Env.Write(events...) {
		var failures int
		fmt.Sscanf(w.Row.AggregateID, "fails-%d", &failures)
		c.written = append(c.written, written{w.Row.ID, failures})
	}
}

// during writes events while fault goes on, and before and after it.
func (c *clusterChain) during(fault func()) {
	stop, done := make(chan struct{}), make(chan struct{})
	half := make(chan struct{})
	go func() {
		defer close(done)
		for i := 0; ; i++ {
			c.Write(c.events(10)...)
			if i == 10 {
				close(half)
			}
			select {
			case <-stop:
				if i > 20 {
					return
				}
			case <-time.After(100 * time.Millisecond):
			}
		}
	}()
	<-half
	fault()
	close(stop)
	<-done
}

// check waits until every event that was written is dispatched, and looks at what became of it.
func (c *clusterChain) check(t *testing.T) {
	t.Helper()
	c.AwaitCount(outbox.StatusDispatched, len(c.written))
	rows, err := c.Pool.Query(t.Context(), `select id::text, retry_count, attempt, status, generation from mesh.outbox`)
	if err != nil {
		t.Fatal(err)
	}
	type row struct {
		retries, attempt, generation int
		status                       string
	}
	got := map[string]row{}
	for rows.Next() {
		var id string
		var r row
		if err := rows.Scan(&id, &r.retries, &r.attempt, &r.status, &r.generation); err != nil {
			t.Fatal(err)
		}
		got[id] = r
	}
	if err := rows.Err(); err != nil {
		t.Fatal(err)
	}
	c.mu.Lock()
	for _, w := range c.written {
		want := row{w.failures, w.failures + 1, 0, outbox.StatusDispatched}
		if calls := c.calls[w.id]; got[w.id] != want || calls <= w.failures {
			t.Errorf("event %s: %d calls, row %+v, want %+v", w.id, calls, got[w.id], want)
		}
	}
	c.mu.Unlock()
	stored := map[string][]uint64{}
	c.each(t, "MESH_EVENTS", func(msg jetstream.Msg) {
		meta, err := msg.Metadata()
		if err != nil {
			t.Fatal(err)
		}
		e, err := mesh.ParseMessage(msg.Headers(), msg.Data())
		if err != nil {
			t.Fatal(err)
		}
		if e.Consumer != "orders" {
			return
		}
		stored[e.ID] = append(stored[e.ID], meta.Sequence.Stream)
	})
	for _, w := range c.written {
		if n := len(stored[w.id]); n != 1 {
			t.Errorf("event %s is stored %d times: %v", w.id, n, stored[w.id])
		}
	}
	if len(stored) != len(c.written) {
		t.Errorf("%d events stored, %d written", len(stored), len(c.written))
	}
	c.each(t, "MESH_DEAD", func(msg jetstream.Msg) { t.Errorf("dead letter %s: %v", msg.Subject(), msg.Headers()) })
	if s := c.relay.Stats(); s.Parked != 0 {
		t.Errorf("stats %+v; want no parked event", s)
	}
	t.Logf("%d events so far, %+v", len(c.written), c.relay.Stats())
}

// each reads a whole stream.
func (c *clusterChain) each(t *testing.T, stream string, do func(jetstream.Msg)) {
	t.Helper()
	js := fixture.PatientJetStream(t, c.NC)
	s, err := js.Stream(t.Context(), stream)
	if err != nil {
		t.Fatal(err)
	}
	if s.CachedInfo().State.Msgs == 0 {
		return
	}
	consumer, err := s.OrderedConsumer(t.Context(), jetstream.OrderedConsumerConfig{HeadersOnly: true})
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan struct{})
	cc, err := consumer.Consume(func(msg jetstream.Msg) {
		select {
		case <-done:
			return
		default:
		}
		do(msg)
		if meta, err := msg.Metadata(); err == nil && meta.NumPending == 0 {
			close(done)
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { cc.Stop(); <-cc.Closed() }()
	select {
	case <-done:
	case <-time.After(meshtest.Patience):
		t.Fatalf("stream %s cannot be read to its end", stream)
	}
}

// idle is a node that neither relay nor handler is connected to.
func (c *clusterChain) idle() *natstest.Node {
	for _, n := range c.cluster.All {
		if n.Name != c.NC.ConnectedServerName() && n.Name != c.handlers.ConnectedServerName() {
			return n
		}
	}
	panic("two connections, three nodes")
}

func (c *clusterChain) restart(t *testing.T, n *natstest.Node) {
	t.Helper()
	if err := n.Restart(t.Context()); err != nil {
		t.Fatal(err)
	}
	c.cluster.AwaitCurrent()
}

// ghost is an event whose owner no process runs, and whose durable a node leads.
func (c *clusterChain) ghost(leader *natstest.Node) (id string) {
	_, stop := c.Handle(mesh.Handle(mesh.RawRoute("ghosts", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { return errors.New("handled") }))
	c.cluster.LeadConsumer("MESH_EVENTS", "own_ghosts", leader)
	stop()
	id = c.Env.Write(meshtest.Event("ghosts"))[0].Row.ID
	c.AwaitStatus(id, outbox.StatusDispatching)
	return id
}

// skip is an operator's skip while the event's durable has no leader: refused, or recorded.
func (c *clusterChain) skip(t *testing.T, id string) {
	t.Helper()
	m, err := mesh.New(c.handlers, mesh.Config{})
	if err != nil {
		t.Fatal(err)
	}
	op := operator.Operator{DB: c.Pool, Mesh: m}
	refused := 0
	meshtest.Await(t, "the event to be skipped", func() bool {
		if _, err = op.Skip(t.Context(), id, operator.Action{By: "ada"}); err != nil {
			refused++
		}
		return err == nil
	})
	rec, _, err := engine.Of(m).Ledger.Record(t.Context(), "ghosts", id)
	if row, _ := c.Row(id); err != nil || rec == nil || rec.Status != meshtype.RecordSkipped || row.Status != outbox.StatusSkipped {
		t.Errorf("refused %d times, then record %+v, row %s, %v", refused, rec, row.Status, err)
	}
	t.Logf("the skip was refused %d times", refused) // none, if there was another leader already
}

// A clusterFault strikes while events are written and handled.
type clusterFault struct {
	name   string
	inject func(t *testing.T)
}

//test:slow
func TestChainOnACluster(t *testing.T) {
	t.Parallel()
	c := newChain(t)
	c.withstand(t, []clusterFault{
		{"the leader of the events is killed", func(t *testing.T) {
			leader := c.cluster.StreamLeader("MESH_EVENTS")
			leader.Kill()
			c.cluster.StreamLeader("MESH_EVENTS")
			c.restart(t, leader)
		}},
		{"the leader of durable, records and outcomes is killed", func(t *testing.T) {
			leader := c.cluster.ConsumerLeader("MESH_EVENTS", "own_orders")
			c.cluster.LeadStream("KV_mesh-failures", leader)
			c.cluster.LeadStream("MESH_OUTCOMES", leader)
			ghost := c.ghost(leader)
			leader.Kill()
			c.skip(t, ghost)
			c.cluster.StreamLeader("KV_mesh-failures")
			c.restart(t, leader)
		}},
	})
	t.Run("two outboxes write the same actions at once", c.sameActionsInTwoOutboxes)
}

func (c *clusterChain) withstand(t *testing.T, faults []clusterFault) {
	for _, fault := range faults {
		if !t.Run(fault.name, func(t *testing.T) {
			c.during(func() { fault.inject(t) })
			c.check(t)
		}) {
			return
		}
	}
}

// Of two publishes of one message id that meet on a cluster, one may be refused as in process. Every
// action is stored once all the same.
func (c *clusterChain) sameActionsInTwoOutboxes(t *testing.T) {
	other := meshtest.OnCluster(t, pgtest.Pool(t, meshtest.Migrate), c.NC)
	relay, _ := other.Relay(outbox.RelayConfig{})
	meshtest.Await(t, "the other relay", func() bool { return relay.Stats().Active })
	for try := 1; !c.sameActionsAtOnce(t, other, fmt.Sprintf("same-%d", try)); try++ {
		if try == 5 {
			t.Fatal("one of the two outboxes was ahead all the time, in each of five tries: they did not meet")
		}
	}
	t.Logf("%+v and %+v", c.relay.Stats(), relay.Stats())
}

// sameActionsAtOnce reports whether some of the actions came from each of the two outboxes.
func (c *clusterChain) sameActionsAtOnce(t *testing.T, other *meshtest.Env, prefix string) (met bool) {
	t.Helper()
	const rounds, each = 40, 25
	for round := range rounds {
		list := c.events(each)
		for i := range list {
			list[i].IdempotencyKey = fmt.Sprintf("%s:%d:%d", prefix, round, i)
		}
		var both sync.WaitGroup
		for _, env := range []*meshtest.Env{c.Env, other} {
			both.Go(func() { env.Write(list...) })
		}
		both.Wait()
	}
	type row struct{ id, status, duplicateOf string }
	rows := func(env *meshtest.Env) map[string]row {
		found, err := env.Pool.Query(t.Context(), `select idempotency_key, id::text, status, coalesce(duplicate_of::text, '') from mesh.outbox where idempotency_key like $1 || ':%'`, prefix)
		if err != nil {
			t.Fatal(err)
		}
		byKey := map[string]row{}
		for found.Next() {
			var key string
			var r row
			if err := found.Scan(&key, &r.id, &r.status, &r.duplicateOf); err != nil {
				t.Fatal(err)
			}
			byKey[key] = r
		}
		return byKey
	}
	var here, there map[string]row
	meshtest.Await(t, "all to be dispatched or skipped", func() bool {
		here = rows(c.Env)
		there = rows(other)
		for _, side := range []map[string]row{here, there} {
			for _, r := range side {
				if r.status != outbox.StatusDispatched && r.status != outbox.StatusSkipped {
					return false
				}
			}
		}
		return len(here) == rounds*each && len(there) == rounds*each
	})
	stored := map[string]int{}
	c.each(t, "MESH_EVENTS", func(msg jetstream.Msg) {
		if e, err := mesh.ParseMessage(msg.Headers(), msg.Data()); err == nil {
			stored[e.IdempotencyKey]++
		}
	})
	ours := 0
	for key, a := range here {
		b := there[key]
		if a.status == outbox.StatusSkipped {
			a, b = b, a
			ours++
		}
		if a.status != outbox.StatusDispatched || b.status != outbox.StatusSkipped || b.duplicateOf != a.id || stored[key] != 1 {
			t.Errorf("%s: stored %d times, rows %+v and %+v", key, stored[key], a, b)
		}
	}
	t.Logf("%d of %d actions came from the other outbox", ours, len(here))
	return ours > 0 && ours < len(here)
}
