package main

import (
	"context"
	"strings"
	"sync"
	"testing"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/rs/zerolog"

	"jetmesh/internal/testkit/meshtest"
	"jetmesh/internal/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// A linkedMesh is an outbox with a hub and a leaf node that have limits of their own.
type linkedMesh struct {
	*meshtest.Env
	t          *testing.T
	hub, leaf  companyNATS
	leafServer *server.Server
	link       uint64 // id of the link's connection at the start

	mu      sync.Mutex
	handled map[string]int // payload bytes by event id
}

func startLinked(t *testing.T, hubLimit, leafLimit string) *linkedMesh {
	t.Helper()
	l := &linkedMesh{Env: meshtest.WithPool(t, pgtest.Pool(t, meshtest.Migrate)), t: t, handled: map[string]int{}}
	l.hub, l.leaf, l.leafServer = startLeafOf(t, "max_payload: "+hubLimit, hubDomain, "max_payload: "+leafLimit, "hub")
	l.leaf.domain = "hub"
	l.link = l.linkID()
	return l
}

func (l *linkedMesh) linkID() uint64 {
	for _, link := range must(l.leafServer.Leafz(nil))(l.t).Leafs {
		return link.ID
	}
	return 0
}

func (l *linkedMesh) wantSameLink() {
	l.t.Helper()
	if l.linkID() != l.link {
		l.t.Fatal("the leaf node's link was closed")
	}
}

// await fails as soon as the link is closed.
func (l *linkedMesh) await(id, status string) outbox.Row {
	l.t.Helper()
	var row outbox.Row
	meshtest.Await(l.t, "the event to be "+status, func() bool {
		row, _ = l.Row(id)
		l.wantSameLink()
		return row.Status == status
	})
	return row
}

func (l *linkedMesh) relay(at companyNATS) (stop func()) {
	r := must(outbox.NewRelay(l.Pool, at.mesh(l.t, mesh.RoleRelay, mesh.Config{}), outbox.RelayConfig{Logger: l.Log}))(l.t)
	stop = l.Run("relay", r.Run)
	meshtest.Await(l.t, "the relay to work", func() bool { return r.Stats().Active })
	return stop
}

func (l *linkedMesh) subscription(fail error) mesh.Subscription {
	return mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(_ context.Context, d mesh.Delivery[[]byte]) error {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.handled[d.ID] = len(d.Data)
		return fail
	})
}

func (l *linkedMesh) handle(at companyNATS, sub mesh.Subscription) (stop func()) {
	m := at.mesh(l.t, mesh.RoleHandler, mesh.Config{})
	m.Handle(sub)
	return l.Run("handlers", m.Run)
}

func sized(bytes int) mesh.Event {
	e := meshtest.Event("orders")
	e.AggregateID = "1"
	e.Payload = []byte(`"` + strings.Repeat("x", bytes-2) + `"`)
	return e
}

func (l *linkedMesh) write(bytes int) string { return l.Write(sized(bytes))[0].Row.ID }

// An earlier delivery, as to a process before 0.4, leaves the message unacked.
func TestRedeliveryTooLargeForALeafNodeFails(t *testing.T) {
	t.Parallel()
	l := startLinked(t, "8MB", "1MB")
	l.relay(l.hub)
	atHub := l.hub.mesh(t, mesh.RoleHandler, mesh.Config{})
	if err := atHub.Place(t.Context(), l.subscription(nil)); err != nil {
		t.Fatal(err)
	}
	first, second := l.write(2<<20), l.write(2<<20)
	durable := must(atHub.JetStream().Consumer(t.Context(), atHub.Names.EventsStream(), atHub.Names.OwnerDurable("orders")))(t)
	var delivered []jetstream.Msg
	for msg := range must(durable.Fetch(2))(t).Messages() {
		delivered = append(delivered, msg)
	}
	for _, msg := range delivered {
		if err := msg.Nak(); err != nil {
			t.Fatal(err)
		}
	}
	l.handle(l.leaf, l.subscription(nil))
	l.await(first, outbox.StatusFailed)
	l.await(second, outbox.StatusFailed)
	l.await(l.write(10), outbox.StatusDispatched)
}

func TestStartingProcessComparesTheLimitsOfLeafNodeAndHub(t *testing.T) {
	t.Parallel()
	for leafLimit, want := range map[string]string{"1MB": "larger events fail", "2MB": "can close their link", "3MB": ""} {
		t.Run(leafLimit, func(t *testing.T) {
			t.Parallel()
			_, leaf, _ := startLeafOf(t, "max_payload: 2MB", hubDomain, "max_payload: "+leafLimit, "hub")
			var log output
			m := must(mesh.New(leaf.mesh(t, mesh.RoleRelay, mesh.Config{}).Conn(), mesh.Config{Domain: "hub", Logger: zerolog.New(&log).Level(zerolog.WarnLevel)}))(t)
			if err := m.EnsureTopology(t.Context()); err != nil {
				t.Fatal(err)
			}
			if got := log.String(); !strings.Contains(got, want) || strings.Contains(got, "set max_payload on the leaf node to 3145728") != (want != "") {
				t.Errorf("got the log %q, want %q with a remedy", log.String(), want)
			}
		})
	}
}
