//go:build full

package mesh_test

import (
	"context"
	"fmt"
	"net"
	"regexp"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"jetmesh/internal/devserver/natsd"
	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/lab/testkit/faketime"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
)

// pauseBound is the time within which a pause reaches every process.
const pauseBound = 2 * time.Second

func (e *env) pause(subscription string, d time.Duration) {
	e.t.Helper()
	if _, err := engine.Of(e.mesh(mesh.Config{})).Registry.PauseSubscription(e.t.Context(), subscription, time.Now().Add(d), ""); err != nil {
		e.t.Fatal(err)
	}
}

func (e *env) resume(subscription string) {
	e.t.Helper()
	if _, err := engine.Of(e.mesh(mesh.Config{})).Registry.ResumeSubscription(e.t.Context(), subscription); err != nil {
		e.t.Fatal(err)
	}
}

// In each case one handler runs when the pause begins, and the process holds the other events. It has the fewest
// permissions that a NATS user may have.
//
//test:race
func TestPauseStartsNothingThatAProcessHolds(t *testing.T) {
	t.Parallel()
	for reason, c := range map[string]struct {
		events int
		set    func(*mesh.Subscription)
	}{
		"prefetch": {2, func(s *mesh.Subscription) { s.Concurrency = 1 }},
		"limit": {6, func(s *mesh.Subscription) {
			s.Limit.Concurrency = 1
			s.Concurrency = 4
		}},
		"suspects": {4, func(*mesh.Subscription) {}},
	} {
		t.Run(reason, func(t *testing.T) {
			t.Parallel()
			roles := meshtest.StartFirstReleaseRoles(t)
			as := func(role mesh.Role) func(...nats.Option) (*nats.Conn, error) {
				return func(opts ...nats.Option) (*nats.Conn, error) { return mesh.Connect(roles.URL(role), opts...) }
			}
			admin := &env{t: t, connect: as(mesh.RoleAdmin)}
			if err := engine.Of(admin.mesh(mesh.Config{})).Topology.ApplyTopology(t.Context(), small); err != nil {
				t.Fatal(err)
			}
			e := &env{t: t, connect: as(mesh.RoleHandler)}
			m := e.mesh(mesh.Config{})
			e.Names = m.Names
			e.js = m.JetStream()
			relay := &env{t: t, Names: m.Names, connect: as(mesh.RoleRelay)}
			relay.js = relay.mesh(mesh.Config{}).JetStream()

			g, r := newGate(), newRuns()
			sub := withoutAckWait(orders(r.around(g.handle)))
			c.set(&sub)
			e.bind(sub)
			events := relay.publishMany(c.events, "orders")
			if reason == "suspects" {
				for _, ev := range events {
					e.putRecord(meshtype.Record{Subscription: "orders", EventID: ev.ID, Status: meshtype.RecordStarted, Starts: 2})
				}
				e.takeAndHandBack("orders", c.events)
			}
			e.handleOn(m, sub)
			receive(t, "the first handler", g.started)
			await(t, "the process to hold all events", func() bool { return probe(m).Taken() >= c.events })

			admin.pause("orders", time.Hour)
			time.Sleep(pauseBound)
			close(g.open)
			await(t, "the process to notice the pause", func() bool { return probe(m).SawPause() || len(g.started) > 0 })
			time.Sleep(4 * soon)
			if n := len(g.started); n > 0 {
				t.Fatalf("%d handlers started during the pause", n)
			}

			admin.resume("orders")
			e.awaitSettled("orders", uint64(c.events))
			if got := r.of("O-1"); len(got) != c.events {
				t.Errorf("handled %v of %v", got, ids(events))
			}
			for len(g.started) > 0 {
				if d := <-g.started; d.Attempt > 1 {
					t.Errorf("the pause cost an attempt: %+v", d)
				}
			}
			if denied := roles.Denied(); len(denied) > 0 {
				t.Errorf("denied: %v", denied)
			}
		})
	}
}

// The checkpoint keeps the pause, which then ends by itself.
func TestHeldEventsWaitOutAPauseWhoseDurableIsLost(t *testing.T) {
	bubble(t, func(t *testing.T, e *env) {
		g := newGate()
		sub := withoutAckWait(orders(g.handle))
		sub.Concurrency = 1
		e.publishMany(5, "orders")
		p := e.handle(sub)
		receive(t, "the first handler", g.started)
		await(t, "an event to be fetched ahead", func() bool { return probe(p.Mesh).Taken() == 2 })
		e.pause("orders", time.Hour)
		if err := e.js.DeleteConsumer(t.Context(), e.EventsStream(), e.OwnerDurable("orders")); err != nil {
			t.Fatal(err)
		}
		time.Sleep(pauseBound)
		close(g.open)
		await(t, "the durable to be there again", func() bool { return e.durable("orders") != nil && probe(p.Mesh).SawPause() })
		if n := len(g.started); n > 0 {
			t.Fatalf("%d handlers started during the pause", n)
		}
		e.pause("orders", time.Second)
		e.awaitSettled("orders", 5)
	})
}

func TestIdleSubscriptionsDoNotAskWhetherTheyArePaused(t *testing.T) {
	bubble(t, func(t *testing.T, e *env) {
		var subs []mesh.Subscription
		for i := range 10 {
			subs = append(subs, mesh.Handle(mesh.RawRoute(fmt.Sprint("c", i), ordered), nothing))
		}
		e.handleOn(e.mesh(mesh.Config{CheckpointInterval: time.Hour}), subs...)
		for _, s := range subs {
			e.awaitSettled(s.Name, e.publish(e.event(s.Name)))
		}
		requests, err := e.js.Conn().SubscribeSync("$JS.API.CONSUMER.INFO." + e.EventsStream() + ".*")
		if err != nil {
			t.Fatal(err)
		}
		if msg, err := requests.NextMsg(pauseBound); err == nil {
			t.Errorf("an idle process sent %s", msg.Subject)
		}
	})
}

// A pullDropper connects clients to a server, and loses one pull request for events once it is armed.
type pullDropper struct {
	server *faketime.Server
	armed  atomic.Bool
}

func (d *pullDropper) InProcessConn() (net.Conn, error) {
	conn, err := d.server.InProcessConn()
	return pullDroppingConn{conn, d}, err
}

type pullDroppingConn struct {
	net.Conn
	dropper *pullDropper
}

var eventsPullFrame = regexp.MustCompile(`PUB \S+\.MSG\.NEXT\.MESH_EVENTS\.own_.*\n.*\n`)

func (c pullDroppingConn) Write(p []byte) (int, error) {
	sent := p
	if eventsPullFrame.Match(p) && c.dropper.armed.Swap(false) {
		sent = eventsPullFrame.ReplaceAll(p, []byte("PONG\r\n"))
	}
	_, err := c.Conn.Write(sent)
	return len(p), err
}

func TestBacklogNeedsNoPauseChecksAfterALostPullRequest(t *testing.T) {
	t.Parallel()
	faketime.Run(t, nil, func(t *testing.T) {
		dropper := &pullDropper{server: faketime.NATS(t, natsd.Config{})}
		e := on(t, small, func(opts ...nats.Option) (*nats.Conn, error) {
			return mesh.Connect("nats://in-process", append(opts, nats.InProcessServer(dropper))...)
		})
		var handled atomic.Int32
		sub := orders(func(context.Context, mesh.Delivery[[]byte]) error {
			time.Sleep(50 * time.Millisecond)
			handled.Add(1)
			return nil
		})
		sub.Concurrency = 1
		e.bind(sub)
		e.publishMany(400, "orders")
		dropper.armed.Store(true)
		e.handleOn(e.mesh(mesh.Config{CheckpointInterval: time.Hour}), sub)
		await(t, "the backlog to move again", func() bool { return handled.Load() >= 100 })

		requests, err := e.js.Conn().SubscribeSync("$JS.API.CONSUMER.INFO." + e.EventsStream() + ".*")
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second)
		if n, _, _ := requests.Pending(); n > 0 || dropper.armed.Load() {
			t.Errorf("%d checks in 10 s, want none; a pull request was lost: %v", n, !dropper.armed.Load())
		}
	})
}
