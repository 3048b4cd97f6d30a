//go:build full

package mesh_test

import (
	"bytes"
	"encoding/json"
	"maps"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"jetmesh/mesh"
)

// unanswered takes the requests for one subject to where nobody answers.
type unanswered struct{ subject string }

func (u unanswered) Dial(network, address string) (net.Conn, error) {
	conn, err := net.Dial(network, address)
	return &unansweredConn{conn, []byte(" " + u.subject + " ")}, err
}

type unansweredConn struct {
	net.Conn
	subject []byte
}

func (c *unansweredConn) Write(b []byte) (int, error) {
	nowhere := append([]byte(" nowhere."), bytes.Repeat([]byte("x"), len(c.subject)-10)...)
	return c.Conn.Write(bytes.ReplaceAll(b, c.subject, append(nowhere, ' ')))
}

func TestSubscriptionBeginsWhileAnotherCannot(t *testing.T) {
	t.Parallel()
	e := start(t)
	if _, err := e.js.Conn().Subscribe("nowhere.*", func(*nats.Msg) {}); err != nil {
		t.Fatal(err)
	}
	h, fn := script()
	late := unanswered{"$JS.API.CONSUMER.INFO." + e.EventsStream() + "." + e.OwnerDurable("stock")}
	e.handleOn(e.mesh(mesh.Config{}, nats.SetCustomDialer(late)), orders(fn), mesh.Handle(mesh.RawRoute("stock", ordered), nothing))
	e.publish(e.event("orders"))
	receive(t, "the event", h.calls)
	if e.durable("stock") != nil {
		t.Error("the other one has begun: this test shows nothing")
	}
}

// requests runs subscriptions and returns, by durable, how long their requests for messages live, and how often the server shows that it has
// them.
func (e *env) requests(subs ...mesh.Subscription) map[string][2]time.Duration {
	e.t.Helper()
	prefix := "$JS.API.CONSUMER.MSG.NEXT." + e.EventsStream() + "."
	asked, err := e.js.Conn().SubscribeSync(prefix + "*")
	if err != nil {
		e.t.Fatal(err)
	}
	p := e.handle(subs...)
	defer p.stop()
	got := map[string][2]time.Duration{}
	for len(got) < len(subs) {
		msg, err := asked.NextMsg(patience)
		if err != nil {
			e.t.Fatal(err)
		}
		var pull struct {
			Expires   time.Duration `json:"expires"`
			Heartbeat time.Duration `json:"idle_heartbeat"`
		}
		if err := json.Unmarshal(msg.Data, &pull); err != nil {
			e.t.Fatal(err)
		}
		got[strings.TrimPrefix(msg.Subject, prefix)] = [2]time.Duration{pull.Expires, pull.Heartbeat}
	}
	return got
}

// A thousand subscriptions at rest cost the server next to nothing, if each has a request for messages there that lives long.
func TestRequestsForMessagesLiveLong(t *testing.T) {
	t.Parallel()
	e := start(t)
	want := map[string][2]time.Duration{"own_orders": {30 * time.Second, 15 * time.Second}}
	if got := e.requests(orders(nothing)); !maps.Equal(got, want) {
		t.Errorf("%v, want %v", got, want)
	}
}

func TestDurableAtRestIsLookedAtMoreRarely(t *testing.T) {
	t.Parallel()
	e := start(t)
	g := newGate()
	defer close(g.open)
	e.handleOn(e.mesh(often), orders(g.handle), mesh.Handle(mesh.RawRoute("stock", ordered), nothing))
	e.publish(e.event("orders"))
	receive(t, "the handler", g.started)
	e.awaitPull("stock")
	// Looks count only from here, where one durable works and the other rests.
	looks, err := e.js.Conn().SubscribeSync("$JS.API.CONSUMER.INFO." + e.EventsStream() + ".*")
	if err != nil {
		t.Fatal(err)
	}
	n := map[string]int{}
	for deadline := time.Now().Add(patience); (n["own_orders"] < 40 || n["own_stock"] < 2) && time.Now().Before(deadline); {
		msg, err := looks.NextMsg(patience)
		if err != nil {
			t.Fatal(err)
		}
		n[strings.TrimPrefix(msg.Subject, "$JS.API.CONSUMER.INFO."+e.EventsStream()+".")]++
	}
	if rests, busy := n["own_stock"], n["own_orders"]; rests < 2 || rests > busy/2 {
		t.Errorf("%d looks at a durable at rest, while one that works had %d", rests, busy)
	}
}
