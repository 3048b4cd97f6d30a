//go:build full

package delivery

import (
	"testing"
	"time"

	"jetmesh/internal/testkit/faketime"
	"jetmesh/internal/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/outbox/internal/testkit/fixture"
)

func TestStreamKeepsTheEventsOfAnOrderedTapWithinItsLimits(t *testing.T) {
	t.Parallel()
	faketime.Run(t, meshtest.Migrate, func(t *testing.T) {
		env := meshtest.New(t)
		js := fixture.RelayJetStream(t, env.NC)
		var owned, tapped fixture.Sink
		tap := mesh.Tap("partner", tapped.On("orders"))
		tap.Ordered = true
		m, _ := env.Handle(owned.On("orders"))
		if err := m.Place(t.Context(), tap); err != nil {
			t.Fatal(err)
		}
		env.Relay(outbox.RelayConfig{StreamRetention: time.Second, Retention: 2 * time.Minute})
		expectAfter := func(d time.Duration, want uint64, when string) {
			t.Helper()
			time.Sleep(d)
			if got := fixture.StreamCount(t, js, "mesh.events.orders.>"); got != want {
				t.Fatalf("%s, the stream has %d events, want %d", when, got, want)
			}
		}

		env.Write(large("orders", 20)...)
		expectAfter(time.Minute, 20, "while the tap is stopped")
		_, stop := env.Handle(tap)
		expectAfter(30*time.Second, 0, "once the tap has caught up")
		if gaps, err := m.Gaps(t.Context(), "partner"); err != nil || len(gaps) > 0 || tapped.Count() != 20 {
			t.Fatalf("the tap has %d events and the gaps %+v, %v", tapped.Count(), gaps, err)
		}
		stop()

		env.Write(large("orders", 20)...)
		expectAfter(time.Minute, 20, "while the tap is stopped again")
		expectAfter(90*time.Second, 0, "after the outbox's retention")

		env.Write(large("orders", 20)...)
		expectAfter(30*time.Second, 20, "while there is room")
		limitEvents(t, env.NC, int64(fixture.EventsInfo(t, env.NC).State.Bytes)+100)
		expectAfter(30*time.Second, 0, "without room")
	})
}
