//go:build full

package endpoints_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/internal/webhooks/hookqueue"
	"jetmesh/internal/webhooks/hookstream"
)

// rateInterval is long enough for a test to act between two requests.
const rateInterval = 10 * time.Second

// A backlog is an endpoint that has got event 1, while event 2 waits in the process for the rate.
type backlog struct {
	*fixture
	p *partners
	e endpoints.Endpoint
}

func eachBacklog(t *testing.T, test func(*testing.T, backlog)) {
	for name, e := range map[string]endpoints.Endpoint{"owner": {Owner: true}, "ordered owner": {Owner: true, Ordered: true}, "queue with batches": {Batch: 2}, "queue": {}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := backlog{newFixture(t), newPartners(t, nil), e}
			b.run()
			b.awaitRunners(1)
			b.e.Name = "partner"
			b.e.Settings = settings(b.p.URL + "/old")
			b.e.Settings.Rate = 1 / rateInterval.Seconds()
			b.e = b.create(b.e)
			if err := b.registry.Place(t.Context(), &b.e); err != nil {
				t.Fatal(err)
			}
			b.Write(numbered(1, "a", nil))
			b.p.await(t, "old", 1)
			b.awaitHeld(0)
			b.Write(numbered(2, "b", nil))
			b.awaitHeld(1)
			test(t, b)
		})
	}
}

func (b backlog) awaitHeld(n int) {
	b.t.Helper()
	name := endpoints.SubscriptionOf(b.e.ID)
	meshtest.Await(b.t, fmt.Sprintf("%d events to be held", n), func() bool {
		if b.e.Queued() {
			depths, err := hookqueue.Of(b.m).Depths(b.t.Context(), name)
			return err == nil && depths.Waiting[name] == n
		}
		s, err := engine.Of(b.m).Registry.Subscription(b.t.Context(), name)
		return err == nil && s.Durable != nil && s.Durable.AckPending == n
	})
}

func TestWaitingEventIsSentWithTheNewSettings(t *testing.T) {
	t.Parallel()
	eachBacklog(t, func(t *testing.T, b backlog) {
		b.e.Revision = 0
		b.e.Settings = settings(b.p.URL + "/new")
		if _, err := b.registry.Update(t.Context(), b.e, "ann"); err != nil {
			t.Fatal(err)
		}
		meshtest.Await(t, "the second request", func() bool { return len(b.p.bodies("old"))+len(b.p.bodies("new")) > 1 })
		if got := b.p.bodies("old"); len(got) > 1 {
			t.Errorf("the old URL got %q, want only event 1", got)
		}
	})
}

func TestWaitingEventIsNotSentOnceItIsErased(t *testing.T) {
	t.Parallel()
	eachBacklog(t, func(t *testing.T, b backlog) {
		name := b.m.Names.EventsStream()
		if b.e.Queued() {
			name = hookstream.Of(b.m.Names).Queues()
		}
		stream, err := b.m.Open(t.Context(), name)
		if err != nil {
			t.Fatal(err)
		}
		if err := stream.SecureDeleteMsg(t.Context(), stream.CachedInfo().State.LastSeq); err != nil {
			t.Fatal(err)
		}
		b.Write(numbered(3, "c", nil))
		b.p.await(t, "old", 2)
		if got := b.p.bodies("old"); slices.ContainsFunc(got, isEvent2) {
			t.Errorf("got %q, want events 1 and 3", got)
		}
	})
}

func isEvent2(body string) bool { return body == "2" || strings.Contains(body, `"data":2`) }
