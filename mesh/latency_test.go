//go:build full

package mesh_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"jetmesh/internal/bench/delay"
	"jetmesh/mesh"
)

// distant is a mesh whose server is a round trip away.
func (e *env) distant(roundTrip time.Duration, opts ...nats.Option) *mesh.Mesh {
	e.t.Helper()
	proxy, url, err := delay.NATS(e.url(), roundTrip)
	if err != nil {
		e.t.Fatal(err)
	}
	e.t.Cleanup(proxy.Close)
	far := env{t: e.t, connect: func(opts ...nats.Option) (*nats.Conn, error) { return mesh.Connect(url, opts...) }}
	return far.mesh(mesh.Config{}, opts...)
}

// An overlap is a connection that notes the most requests of one kind that were sent and not yet answered.
type overlap struct {
	net.Conn
	request, answer string

	mu         sync.Mutex
	open, most int
}

func (o *overlap) Dial(network, address string) (_ net.Conn, err error) {
	o.Conn, err = net.Dial(network, address)
	return o, err
}

func (o *overlap) Write(p []byte) (int, error) {
	o.add(bytes.Count(p, []byte(o.request)))
	return o.Conn.Write(p)
}

func (o *overlap) Read(p []byte) (int, error) {
	n, err := o.Conn.Read(p)
	o.add(-bytes.Count(p[:n], []byte(o.answer)))
	return n, err
}

func (o *overlap) add(n int) (most int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.open += n
	o.most = max(o.most, o.open)
	return o.most
}

func TestSubscriptionsAreBoundSideBySide(t *testing.T) {
	t.Parallel()
	e := start(t)
	h, fn := script()
	var subs []mesh.Subscription
	for i := range 20 {
		subs = append(subs, mesh.Handle(mesh.RawRoute(fmt.Sprint("c", i), ordered), fn))
		e.publish(e.event(subs[i].Name))
	}
	reads := &overlap{request: "STREAM.MSG.GET.", answer: "stream_msg_get_response"}
	e.handleOn(e.distant(100*time.Millisecond, nats.SetCustomDialer(reads)), subs...)
	await(t, "an event of each subscription", func() bool { return h.count() == len(subs) })
	if most := reads.add(0); most < 15 {
		t.Errorf("at most %d reads shared a round trip", most)
	}
}

// Small events make the requests grow. The large events behind them do not fit into one of those requests.
func TestPullRequestsGrowWithTheDistanceAndAreBoundedInBytes(t *testing.T) {
	t.Parallel()
	e := start(t)
	const small, large = 300, 20
	e.publishAtOnce(small+large, func(i int) mesh.Event {
		ev := e.event("orders")
		if i >= small {
			ev.Payload = make([]byte, 900<<10)
		}
		return ev
	})
	requests, err := e.js.Conn().SubscribeSync("$JS.API.CONSUMER.MSG.NEXT." + e.EventsStream() + ".*")
	if err != nil {
		t.Fatal(err)
	}
	sub := orders(nothing)
	sub.Concurrency = 2
	e.handleOn(e.distant(200*time.Millisecond), sub)
	e.awaitSettled("orders", small+large)
	grown, inboxes := 0, map[string]bool{}
	for n, _, _ := requests.Pending(); n > 0; n-- {
		var pull struct {
			Batch    int
			MaxBytes int `json:"max_bytes"`
			Expires  time.Duration
		}
		msg, err := requests.NextMsg(patience)
		if err != nil || json.Unmarshal(msg.Data, &pull) != nil {
			t.Fatalf("got %v, %v; want a pull request in JSON", msg, err)
		}
		inboxes[msg.Reply[:len(nats.NewInbox())]] = true
		if pull.Batch > 9*sub.Concurrency {
			grown++
			if pull.MaxBytes != 8<<20 || pull.Expires != time.Second {
				t.Errorf("a large request is not bounded: %s", msg.Data)
			}
		}
	}
	if delivered := e.durable("orders").Delivered.Consumer; grown == 0 || len(inboxes) != 1 || delivered != small+large {
		t.Errorf("%d large requests, %d starts of consuming, %d deliveries", grown, len(inboxes), delivered)
	}
}

func TestDistantHandlersThatBecomeSlowHandTheirSurplusBack(t *testing.T) {
	t.Parallel()
	e := start(t)
	const events, fast, kept = 400, 150, 1 + 9
	e.publishAtOnce(events, func(int) mesh.Event { return e.event("orders") })
	g := newGate()
	defer close(g.open)
	var calls atomic.Int64
	sub := orders(func(ctx context.Context, d mesh.Delivery[[]byte]) error {
		if calls.Add(1) > fast {
			return g.handle(ctx, d)
		}
		return nil
	})
	sub.Concurrency = 1
	sub.AckWait = time.Hour
	e.handleOn(e.distant(100*time.Millisecond), sub)
	receive(t, "the slow handler", g.started)
	e.handle(with(orders(nothing), func(s *mesh.Subscription) { s.AckWait = time.Hour }))
	await(t, "the other process to handle the surplus", func() bool {
		c := e.durable("orders")
		return c.NumPending == 0 && c.NumAckPending <= kept
	})
}

//test:race
func TestFailureLeavesItsSlotButCountsAsTakenUntilItsRecordIsStored(t *testing.T) {
	t.Parallel()
	e := start(t)
	events := e.publishMany(20, "orders")
	l, g := newLine(t, e.url()), newGate()
	sub := orders(func(ctx context.Context, d mesh.Delivery[[]byte]) error {
		_ = g.handle(ctx, d)
		return mesh.RetryAfter(time.Hour, errBoom)
	})
	sub.Concurrency = 2
	e.handleOn(l.Mesh, sub)
	receive(t, "the first handler", g.started)
	await(t, "two events to be fetched ahead", func() bool { return probe(l.Mesh).Unanswered() == 4 })
	probe(l.Mesh).AssumeNoPause()
	l.stall(func() { // no record is confirmed
		close(g.open)
		await(t, "all four handlers", func() bool { return len(g.started) == 3 })
		e.awaitRecord("orders", events[3].ID, 1)
		if taken := e.durable("orders").NumAckPending; taken != 4 {
			t.Errorf("%d events were taken, want 4", taken)
		}
	})
	for _, ev := range events {
		if o := e.awaitOutcome(ev.ID, 1); o.RetryCount != 1 {
			t.Errorf("outcome %+v", o)
		}
	}
	if most := g.most.Load(); most > 2 || len(g.started) != len(events)-1 {
		t.Errorf("%d handlers at once, %d in all", most, len(g.started)+1)
	}
}
