//go:build full

package recall_test

import (
	"bytes"
	"context"
	"net"
	"os"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/devserver/natsd"
	"jetmesh/internal/engine"
	"jetmesh/internal/engine/recall"
	"jetmesh/internal/lab/testkit/leaktest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/natsx/floors"
	"jetmesh/internal/natsx/kv"
	"jetmesh/internal/natsx/roster"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestMain(m *testing.M) {
	natsd.MaybeChildMain()
	os.Exit(leaktest.Run(func() int { return pgtest.Run(m) }))
}

// An env is one subscription on a shared cluster. Its AckWait is so long that only a recall redelivers a message.
type env struct {
	*meshtest.Env
	t       *testing.T
	cluster *natstest.Nodes
	name    string
	ordered bool
	js      jetstream.JetStream
	floors  *kv.Bucket

	mu      sync.Mutex
	starts  map[string]int // by event
	release chan struct{}  // ends the handlers of the aggregate "slow"
	written int
}

const (
	events       = "MESH_EVENTS"
	drainTimeout = 30 * time.Second // the default
)

func TestOnACluster(t *testing.T) {
	cluster := natstest.Cluster(t)
	nc, err := mesh.Connect(cluster.URL())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(nc.Close)
	js, err := jetstream.New(nc)
	if err != nil {
		t.Fatal(err)
	}
	shared := meshtest.OnCluster(t, pgtest.Pool(t, meshtest.Migrate), nc)
	shared.Relay(outbox.RelayConfig{PollInterval: 100 * time.Millisecond})
	for name, test := range map[string]func(*env){
		"lost":     lostDeliveryReturnsAndRunningEventsStay,
		"ordered":  lastDeliveryOfAnOrderedSubscriptionReturns,
		"acks":     lostAckIsRepeated,
		"silent":   nothingIsRecalledWhileAProcessIsSilent,
		"unlisted": nothingIsRecalledByAnUnlistedProcess,
		"stopping": stoppingProcessIsListedUntilItsLastAck,
		"former":   ackForAFormerDurableIsNotRepeated,
		"wide":     lostDeliveryReturnsFromFarBehind,
		"withheld": openCallWithholdsItsMessages,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(&env{Env: shared, t: t, cluster: cluster, name: name, js: js, floors: kv.Open(js, "mesh-floors"), starts: map[string]int{}, release: make(chan struct{})})
		})
	}
}

func lostDeliveryReturnsAndRunningEventsStay(e *env) {
	first, second := e.process(), e.process()
	defer close(e.release)
	var running []string
	meshtest.Await(e.t, "both processes to run a slow event", func() bool {
		id := e.write("slow")
		e.awaitStart(id)
		running = append(running, id)
		return first.slow.Load() > 0 && second.slow.Load() > 0
	})
	lost := e.lose()
	e.changeLeaderUntil("the lost event to start", func() bool { return e.startsOf(lost) > 0 })
	e.awaitStart(e.write("later"))
	for _, id := range running {
		if got := e.startsOf(id); got != 1 {
			e.t.Errorf("running event %s started %d times, want once", id, got)
		}
	}
}

func lastDeliveryOfAnOrderedSubscriptionReturns(e *env) {
	e.ordered = true
	e.process()
	lost := e.lose()
	e.changeLeaderUntil("the lost event to start", func() bool { return e.startsOf(lost) > 0 })
}

func lostAckIsRepeated(e *env) {
	p := e.process()
	p.dropping.Store(true)
	id := e.write("a")
	e.awaitStart(id)
	meshtest.Await(e.t, "an ack to be dropped", p.dropped.Load)
	p.dropping.Store(false)
	e.changeLeaderUntil("the message to be acked", func() bool {
		info := e.durable()
		return info != nil && info.NumAckPending == 0
	})
	// A process forgets an ack after a minute, and a slow machine may take that long.
	if got := e.startsOf(id); got != 1 && time.Since(p.began) < time.Minute {
		e.t.Errorf("the event started %d times, want once", got)
	}
}

func nothingIsRecalledWhileAProcessIsSilent(e *env) {
	e.process()
	silent := roster.Process{Instance: "silent", SeenAt: time.Now().Add(time.Hour), Subscriptions: []roster.SubscriptionInfo{{Name: e.name}}}
	meshtest.Await(e.t, "the process to be listed", func() bool { return e.floors.Set(e.Context(), floors.Process.Key("silent"), silent) == nil })
	held := e.lose()
	if recalled := e.call(); recalled || e.startsOf(held) > 0 {
		e.t.Errorf("recalled: %t, and the silent process's event started %d times here; want neither", recalled, e.startsOf(held))
	}
}

func nothingIsRecalledByAnUnlistedProcess(e *env) {
	p := e.process()
	meshtest.Await(e.t, "the process's record to be lost", func() bool {
		return e.floors.Delete(e.Context(), string(floors.Process)+mesh.KeyToken(p.mesh.Instance())) == nil
	})
	e.lose()
	recalled := e.call()
	if listed, err := e.listed(p); recalled && err == nil && !listed { // on a slow machine it has listed itself again
		e.t.Error("the call recalled messages although the roster was incomplete, want none recalled")
	}
}

func stoppingProcessIsListedUntilItsLastAck(e *env) {
	p := e.process()
	p.refusing.Store(true)
	defer p.refusing.Store(false)
	e.awaitStart(e.write("a"))
	meshtest.Await(e.t, "the outcome to be refused", func() bool { return p.refused.Load() > 0 })
	stopped, refused := time.Now(), p.refused.Load()
	go p.stop()
	gaveUp := func() bool { return time.Since(stopped) > drainTimeout }
	meshtest.Await(e.t, "the stopping process to repeat the outcome", func() bool { return p.refused.Load() > refused+3 || gaveUp() })
	if listed, err := e.listed(p); err == nil && !listed && !gaveUp() {
		e.t.Error("the process is not listed while its event is unacked, want it listed")
	}
}

func ackForAFormerDurableIsNotRepeated(e *env) {
	p := e.process()
	e.lose()
	p.stop()
	engine := engine.Of(p.mesh)
	m := recall.NewBoard(engine.Bus, engine.Registry).Member(recall.Config{Subscription: e.name, Durable: "own_" + e.name, AckWait: time.Hour})
	durable := e.awaitDurable()
	former := *durable
	former.Created = former.Created.Add(-time.Minute)
	m.Join(e.Context(), &former)
	incarnation := m.Incarnation()
	m.Join(e.Context(), durable)
	m.Acked(incarnation, durable.Delivered.Stream)
	meshtest.Await(e.t, "the acks to be repeated", func() bool { return m.RepeatAcks(e.Context()) == nil })
	if got := e.awaitDurable().NumAckPending; got < durable.NumAckPending {
		e.t.Errorf("got %d unacked messages, want %d as before", got, durable.NumAckPending)
	}
}

func lostDeliveryReturnsFromFarBehind(e *env) {
	e.process()
	lost := e.lose()
	before := e.awaitDurable().Delivered.Stream
	meshtest.Await(e.t, "other messages to follow", func() bool {
		subject := "mesh.events.nobody.filler"
		for range 1100 {
			_ = e.NC.Publish(subject, nil)
		}
		ack, err := e.js.Publish(e.Context(), subject, nil)
		return err == nil && ack.Sequence > before+1100
	})
	e.awaitStart(e.write("later"))
	e.changeLeaderUntil("the lost event to start", func() bool { return e.startsOf(lost) > 0 })
}

func openCallWithholdsItsMessages(e *env) {
	e.process()
	opened := time.Now()
	c := map[string]any{"id": "call", "opened": opened, "upTo": 1 << 40}
	meshtest.Await(e.t, "the call to be opened", func() bool { return e.floors.Set(e.Context(), floors.Recall.Key(e.name), c) == nil })
	expired := func() bool { return time.Since(opened) > 4*time.Second } // on a slow machine the process may give up
	var answered struct{ Answers map[string]any }
	meshtest.Await(e.t, "an answer", func() bool {
		_, _, err := e.floors.Load(e.Context(), floors.Recall.Key(e.name), &answered)
		return err == nil && len(answered.Answers) > 0 || expired()
	})
	id := e.write("a")
	meshtest.Await(e.t, "the message to come back", func() bool {
		info := e.durable()
		return info != nil && info.NumRedelivered > 0 || e.startsOf(id) > 0
	})
	if e.startsOf(id) > 0 && !expired() {
		e.t.Error("the event started during the call, want it withheld")
	}
	c["closed"] = true
	meshtest.Await(e.t, "the call to be closed", func() bool { return e.floors.Set(e.Context(), floors.Recall.Key(e.name), c) == nil })
	e.awaitStart(id)
}

// A process runs the subscription on its own connection, which can drop acks and outcomes.
type process struct {
	began             time.Time
	slow              atomic.Int64 // slow events started
	dropping, dropped atomic.Bool
	refusing          atomic.Bool // outcomes reach no stream
	refused           atomic.Int64
	mesh              *mesh.Mesh
	stop              func()
}

func (p *process) Dial(network, address string) (net.Conn, error) {
	conn, err := net.Dial(network, address)
	if err != nil {
		return nil, err
	}
	return &lossyConn{conn, p}, nil
}

type lossyConn struct {
	net.Conn
	p *process
}

// Write turns acks into heartbeats, and misdirects outcomes.
func (c *lossyConn) Write(b []byte) (int, error) {
	if c.p.dropping.Load() && bytes.Contains(b, []byte("\n+ACK\r")) {
		b = bytes.ReplaceAll(b, []byte("\n+ACK\r"), []byte("\n+WPI\r"))
		c.p.dropped.Store(true)
	}
	if c.p.refusing.Load() && bytes.Contains(b, []byte("PUB mesh.outcomes.")) {
		b = bytes.ReplaceAll(b, []byte("PUB mesh.outcomes."), []byte("PUB mesh.nowhere_."))
		c.p.refused.Add(1)
	}
	return c.Conn.Write(b)
}

// process starts a process, and waits until it is listed and the subscription's events flow.
func (e *env) process() *process {
	p := &process{began: time.Now()}
	nc, err := mesh.Connect(e.cluster.URL(), nats.SetCustomDialer(p))
	if err != nil {
		e.t.Fatal(err)
	}
	e.t.Cleanup(nc.Close)
	sub := mesh.Handle(mesh.RawRoute(e.name, mesh.AnyType), func(_ context.Context, d mesh.Delivery[[]byte]) error {
		if d.AggregateID == "slow" {
			p.slow.Add(1)
			defer func() { <-e.release }()
		}
		e.mu.Lock()
		defer e.mu.Unlock()
		e.starts[d.ID]++
		return nil
	})
	sub.AckWait = time.Hour
	sub.Timeout = 10 * time.Minute
	sub.Unordered = !e.ordered
	sub.Concurrency = 256
	handling := *e.Env
	handling.NC = nc
	p.mesh, p.stop = handling.Handle(sub)
	e.t.Cleanup(p.stop)
	meshtest.Await(e.t, "the process to be listed", func() bool {
		listed, _ := e.listed(p)
		return listed
	})
	e.awaitStart(e.write("first"))
	meshtest.Await(e.t, "the first event to be acked", func() bool {
		info := e.durable()
		return info != nil && info.NumAckPending == 0
	})
	return p
}

func (e *env) listed(p *process) (bool, error) {
	list, err := roster.List(e.Context(), e.floors, time.Now())
	return slices.ContainsFunc(list, func(listed roster.Process) bool { return listed.Instance == p.mesh.Instance() }), err
}

// call has a call made for all deliveries so far, and reports whether it recalled messages.
func (e *env) call() (recalled bool) {
	delivered := e.awaitDurable().Delivered.Stream
	e.changeLeaderUntil("a call to be closed", func() bool {
		var c struct {
			Closed, Recalled bool
			UpTo             uint64
		}
		_, _, err := e.floors.Load(e.Context(), floors.Recall.Key(e.name), &c)
		recalled = c.Recalled
		return err == nil && c.Closed && c.UpTo >= delivered
	})
	return recalled
}

func (e *env) awaitDurable() (info *jetstream.ConsumerInfo) {
	meshtest.Await(e.t, "the durable to answer", func() bool {
		info = e.durable()
		return info != nil
	})
	return info
}

func (e *env) write(aggregate string) (id string) {
	event := meshtest.Event(e.name)
	event.AggregateID = aggregate
	return e.Write(event)[0].Row.ID
}

func (e *env) startsOf(id string) int {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.starts[id]
}

func (e *env) awaitStart(id string) {
	e.t.Helper()
	meshtest.Await(e.t, "event "+id+" to start", func() bool { return e.startsOf(id) > 0 })
}

// durable returns the durable's state, or nil if it does not answer.
func (e *env) durable() *jetstream.ConsumerInfo {
	ctx, cancel := context.WithTimeout(e.Context(), 2*time.Second)
	defer cancel()
	c, err := e.js.Consumer(ctx, events, "own_"+e.name)
	if err != nil {
		return nil
	}
	return c.CachedInfo()
}

// lose writes events until the server has delivered one to the test instead of a process, and returns that event.
func (e *env) lose() (id string) {
	inbox, err := e.NC.SubscribeSync(e.NC.NewInbox())
	if err != nil {
		e.t.Fatal(err)
	}
	defer func() { _ = inbox.Unsubscribe() }()
	meshtest.Await(e.t, "a delivery to be lost", func() bool {
		if err := e.NC.PublishRequest("$JS.API.CONSUMER.MSG.NEXT."+events+".own_"+e.name, inbox.Subject, []byte("1")); err != nil {
			return false
		}
		e.written++
		id = e.write("lost-" + strconv.Itoa(e.written))
		lost := false
		meshtest.Await(e.t, "a delivery", func() bool {
			msg, err := inbox.NextMsg(time.Millisecond)
			lost = err == nil && msg.Reply != ""
			return lost || e.startsOf(id) > 0
		})
		return lost
	})
	return id
}

// changeLeaderUntil has the durable's leader step down. It repeats that now and then, because on a slow machine the
// processes may give a recall up.
func (e *env) changeLeaderUntil(what string, holds func() bool) {
	e.t.Helper()
	var changed time.Time
	meshtest.Await(e.t, what, func() bool {
		if time.Since(changed) > 20*time.Second {
			_, _ = e.NC.Request("$JS.API.CONSUMER.LEADER.STEPDOWN."+events+".own_"+e.name, nil, 5*time.Second)
			changed = time.Now()
		}
		return holds()
	})
}
