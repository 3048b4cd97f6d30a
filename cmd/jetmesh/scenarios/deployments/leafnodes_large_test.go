//go:build full

package deployments

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/rs/zerolog"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/natsx/kv"
	"jetmesh/internal/operator"
	"jetmesh/internal/outbox/store"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/webhook"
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
func (l *linkedMesh) await(id, status string) store.Row {
	l.t.Helper()
	var row store.Row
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
	return l.Run("handlers", engine.Of(m).Run)
}

func sized(bytes int) mesh.Event {
	e := meshtest.Event("orders")
	e.AggregateID = rand.Text() // so that a failed event holds no other
	e.Payload = []byte(`"` + strings.Repeat("x", bytes-2) + `"`)
	return e
}

func (l *linkedMesh) write(bytes int) string { return l.Write(sized(bytes))[0].Row.ID }

// An earlier delivery has left the message unacked.
func TestRedeliveryTooLargeForALeafNodeFails(t *testing.T) {
	t.Parallel()
	l := startLinked(t, "8MB", "1MB")
	l.relay(l.hub)
	atHub := l.hub.mesh(t, mesh.RoleHandler, mesh.Config{})
	if err := engine.Of(atHub).Place(t.Context(), l.subscription(nil)); err != nil {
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
			if err := engine.Of(m).Topology.EnsureTopology(t.Context()); err != nil {
				t.Fatal(err)
			}
			if got := log.String(); !strings.Contains(got, want) || strings.Contains(got, "set max_payload on the leaf node to 3145728") != (want != "") {
				t.Errorf("got the log %q, want %q with a remedy", log.String(), want)
			}
		})
	}
}

func (l *linkedMesh) handledBytes(id string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.handled[id]
}

func TestEventTooLargeForALeafNodeFails(t *testing.T) {
	t.Parallel()
	for _, ordered := range []bool{false, true} {
		t.Run(fmt.Sprint("ordered ", ordered), func(t *testing.T) {
			t.Parallel()
			l := startLinked(t, "8MB", "1MB")
			l.relay(l.hub)
			sub := l.subscription(nil)
			sub.Unordered = !ordered
			stop := l.handle(l.leaf, sub)
			fitting, large, small, last := l.write(900<<10), l.write(2<<20), l.write(10), l.write(2<<20)
			l.await(fitting, outbox.StatusDispatched)
			l.await(small, outbox.StatusDispatched)
			for _, id := range []string{large, last} {
				if row := l.await(id, outbox.StatusFailed); row.ErrorCode != "too_large" || row.NextRetryAt != nil || !strings.Contains(row.ErrorMessage, "max_payload of leaf node leaf") {
					t.Errorf("got %s: %s, want a final failure that names the leaf node's max_payload", row.ErrorCode, row.ErrorMessage)
				}
			}
			const problem = "leaf: the leaf node's max_payload is 1048576 bytes and the hub's is 8388608"
			l.hub.expect(t, exitOK, problem, "doctor", "--database-url=")
			l.leaf.expect(t, exitOK, problem, "doctor", "--database-url=")

			// The checkpoint lies at a large event, which a starting process looks up.
			stop()
			stop = l.handle(l.leaf, sub)
			l.await(l.write(10), outbox.StatusDispatched)
			stop()

			l.handle(l.hub, sub)
			op := operator.Operator{DB: l.Pool, Mesh: l.hub.mesh(t, mesh.RoleAdmin, mesh.Config{})}
			letters, _, err := engine.Of(op.Mesh).DeadLetters.DeadLetters(t.Context(), meshtype.DeadFilter{}, 10, "")
			if err != nil || len(letters) != 2 {
				t.Fatalf("got %d dead letters and %v, want 2", len(letters), err)
			}
			letter := letters[slices.IndexFunc(letters, func(d meshtype.DeadLetter) bool { return d.Event.ID == last })]
			must(op.ReplayDead(t.Context(), letter.Seq, operator.Action{By: "ann", Reason: "moved to the hub"}))(t)
			l.await(last, outbox.StatusDispatched)
			if l.handledBytes(last) != 2<<20 || l.handledBytes(large) != 0 {
				t.Errorf("the handler got %d bytes of the replayed event and %d of the other, want all and none", l.handledBytes(last), l.handledBytes(large))
			}
		})
	}
}

func TestEventTooLargeForALeafNodeFailsAtItsTapAlone(t *testing.T) {
	t.Parallel()
	l := startLinked(t, "8MB", "1MB")
	l.relay(l.hub)
	l.handle(l.hub, l.subscription(nil))
	tap := mesh.Tap("audit", l.subscription(nil))
	admin := l.leaf.mesh(t, mesh.RoleAdmin, mesh.Config{})
	if err := engine.Of(admin).Place(t.Context(), l.subscription(nil), tap); err != nil {
		t.Fatal(err)
	}
	l.handle(l.leaf, tap)
	l.await(l.write(2<<20), outbox.StatusDispatched)
	meshtest.Await(t, "the tap's dead letter", func() bool {
		l.wantSameLink()
		letters, _, _ := engine.Of(admin).DeadLetters.DeadLetters(t.Context(), meshtype.DeadFilter{Subscription: "audit"}, 1, "")
		return len(letters) == 1 && letters[0].ErrorCode == "too_large"
	})
}

func TestWebhookTooLargeForALeafNodeFails(t *testing.T) {
	t.Parallel()
	l := startLinked(t, "8MB", "1MB")
	l.relay(l.hub)
	var largest atomic.Int64
	partner := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		n, _ := io.Copy(io.Discard, r.Body)
		largest.Store(max(largest.Load(), n))
	}))
	t.Cleanup(partner.Close)
	admin := l.leaf.mesh(t, mesh.RoleAdmin, mesh.Config{})
	endpoint := endpoints.Endpoint{Name: "partner"}
	endpoint.Settings.URL = partner.URL
	endpoint.Settings.Secrets = []webhook.Secret{{Value: "a secret of the tests, long enough"}}
	must(endpoints.NewRegistry(admin).Create(t.Context(), endpoint, "ann"))(t)
	l.Run("webhooks", must(endpoints.NewRunner(endpoints.RunnerConfig{
		Conn: l.leaf.mesh(t, mesh.RoleWebhook, mesh.Config{}).Conn(), Mesh: mesh.Config{Domain: "hub", Role: mesh.RoleWebhook, Logger: l.Log},
		Client: webhook.ClientConfig{AllowedHosts: []string{"127.0.0.1"}},
	}))(t).Run)
	send := func(bytes int) {
		e := sized(bytes)
		e.Consumer = "webhook"
		l.Write(e)
	}
	meshtest.Await(t, "the first webhook", func() bool { send(10); return largest.Load() > 0 })
	send(2 << 20)
	send(900 << 10)
	meshtest.Await(t, "a dead letter for one event, and a request for the other", func() bool {
		l.wantSameLink()
		letters, _, _ := engine.Of(admin).DeadLetters.DeadLetters(t.Context(), meshtype.DeadFilter{}, 1, "")
		return len(letters) == 1 && letters[0].ErrorCode == "too_large" && largest.Load() >= 900<<10
	})

	// A replay at the hub puts the whole event into the endpoint's queue.
	op := operator.Operator{DB: l.Pool, Mesh: l.hub.mesh(t, mesh.RoleAdmin, mesh.Config{})}
	first, _, err := engine.Of(admin).DeadLetters.DeadLetters(t.Context(), meshtype.DeadFilter{}, 1, "")
	if err != nil {
		t.Fatal(err)
	}
	must(op.ReplayDead(t.Context(), first[0].Seq, operator.Action{By: "ann", Reason: "another try"}))(t)
	send(950 << 10)
	meshtest.Await(t, "a new dead letter, and a request for the next event", func() bool {
		l.wantSameLink()
		letters, _, _ := engine.Of(admin).DeadLetters.DeadLetters(t.Context(), meshtype.DeadFilter{}, 1, "")
		return len(letters) == 1 && letters[0].Seq != first[0].Seq && letters[0].ErrorCode == "too_large" && largest.Load() >= 950<<10
	})
}

func TestLargeDeadLettersAreReadBehindALeafNode(t *testing.T) {
	t.Parallel()
	l := startLinked(t, "8MB", "1MB")
	l.relay(l.hub)
	l.handle(l.hub, l.subscription(mesh.Permanent(errors.New("no"))))
	l.await(l.write(900<<10), outbox.StatusFailed) // fits the link, but not in base64
	l.await(l.write(2<<20), outbox.StatusFailed)

	admin := l.leaf.mesh(t, mesh.RoleAdmin, mesh.Config{})
	letters, _, err := engine.Of(admin).DeadLetters.DeadLetters(t.Context(), meshtype.DeadFilter{}, 10, "")
	if err != nil || len(letters) != 2 {
		t.Fatalf("got %d dead letters and %v, want 2", len(letters), err)
	}
	if letter, err := engine.Of(admin).DeadLetters.DeadLetter(t.Context(), 1); err != nil || !bytes.Equal(letter.Payload, sized(900<<10).Payload) {
		t.Errorf("got %d bytes and %v, want the whole payload", len(letter.Payload), err)
	}
	if _, err := engine.Of(admin).DeadLetters.DeadLetter(t.Context(), 2); err == nil || !strings.Contains(err.Error(), "more than the leaf node's max_payload") {
		t.Errorf("got %v, want an error that names the leaf node's max_payload", err)
	}
	l.wantSameLink()
}

// A response to a read by sequence is a third larger than the message.
func TestEqualLimitsCarryTheLargestEventAcrossALeafNode(t *testing.T) {
	t.Parallel()
	l := startLinked(t, "1MB", "1MB")
	l.relay(l.hub)
	m := l.leaf.mesh(t, mesh.RoleHandler, mesh.Config{CheckpointInterval: 100 * time.Millisecond})
	m.Handle(l.subscription(nil))
	l.Run("handlers", engine.Of(m).Run)
	admin := l.hub.mesh(t, mesh.RoleAdmin, mesh.Config{})
	for seq := uint64(1); seq <= 2; seq++ { // the second checkpoint looks up the message of the first
		l.await(l.write(1<<20-5<<10), outbox.StatusDispatched)
		meshtest.Await(t, "the checkpoint", func() bool {
			l.wantSameLink()
			s, err := engine.Of(admin).Registry.Subscription(t.Context(), "orders")
			return err == nil && s.Floor != nil && s.Floor.Seq == seq
		})
	}
}

func TestRelayOnALeafNodeKeepsToTheLinksLimit(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		hub, leaf         string
		fitting, tooLarge int
	}{
		"a smaller hub":       {"1MB", "8MB", 900 << 10, 2 << 20},
		"a smaller leaf node": {"8MB", "1MB", 700 << 10, 900 << 10},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := startLinked(t, test.hub, test.leaf)
			must(l.Pool.Exec(t.Context(), `update mesh.meta set max_payload = 8 << 20`))(t)
			large, fitting := l.write(test.tooLarge), l.write(test.fitting)
			l.handle(l.hub, l.subscription(nil))
			l.relay(l.leaf)
			l.await(fitting, outbox.StatusDispatched)
			if row := l.await(large, outbox.StatusFailed); row.ErrorCode != mesh.CodeUnpublished || !strings.Contains(row.ErrorMessage, "leaf node's link") {
				t.Errorf("got %s: %s, want a failure that names the link", row.ErrorCode, row.ErrorMessage)
			}
			tx := must(l.Pool.Begin(t.Context()))(t)
			defer tx.Rollback(t.Context())
			if _, err := outbox.New(nil).Write(t.Context(), tx, sized(test.tooLarge)); err == nil || !strings.Contains(err.Error(), "max_payload") {
				t.Errorf("got %v, want Write to refuse the event", err)
			}
		})
	}
}

// A starting relay reads back the messages of its unsettled rows.
func TestRelayThatMovesToALeafNodeReadsNoLargeMessage(t *testing.T) {
	t.Parallel()
	l := startLinked(t, "8MB", "1MB")
	if err := engine.Of(l.hub.mesh(t, mesh.RoleHandler, mesh.Config{})).Place(t.Context(), l.subscription(nil)); err != nil {
		t.Fatal(err)
	}
	stop := l.relay(l.hub)
	large := l.write(2 << 20)
	l.await(large, outbox.StatusDispatching)
	stop()
	l.relay(l.leaf)
	l.await(large, outbox.StatusFailed)
}

func TestRelayFindsTheLimitOfAnUnknownHubOnce(t *testing.T) {
	t.Parallel()
	l := startLinked(t, "1MB", "8MB")
	admin := l.hub.mesh(t, mesh.RoleAdmin, mesh.Config{})
	if err := kv.Open(admin.JetStream(), admin.Names.FloorsBucket()).Delete(t.Context(), "hub.max_payload"); err != nil {
		t.Fatal(err)
	}
	l.handle(l.leaf, l.subscription(nil))
	l.relay(l.leaf)
	l.await(l.write(900<<10), outbox.StatusDispatched)
	if row := l.AwaitStatus(l.write(2<<20), outbox.StatusFailed); !strings.Contains(row.ErrorMessage, "the hub's max_payload is smaller") {
		t.Errorf("got %s, want a failure that names the hub's max_payload", row.ErrorMessage)
	}
	l.link = l.linkID()
	l.await(l.write(2<<20-100), outbox.StatusFailed)
	l.await(l.write(10), outbox.StatusDispatched)
}
