package subhealth

import (
	"strings"
	"testing"
	"time"

	"jetmesh/internal/natsx/roster"
)

func TestBacklogAdvisesALargerPoolOnlyIfEventsWaitForConnections(t *testing.T) {
	t.Parallel()
	behind := func(holders roster.ConnectionHolders) string {
		s := newScene("mail", false)
		s.wait(100, 10*time.Minute)
		s.process.Subscriptions[0].SharedConnections = 4
		s.process.Subscriptions[0].ConnectionHolders = holders
		health := s.health()
		c, _ := health.Find(Behind)
		return c.Evidence + " -> " + c.Remedy
	}
	got := behind(roster.ConnectionHolders{{Subscription: "billing", Failing: true, Connections: 2}, {Connections: 1}, {Subscription: "mail", Connections: 1}})
	if want := "held by failing tenants of billing (2), undos of sagas (1), mail (1) -> " + PoolRemedy; !strings.HasSuffix(got, want) {
		t.Errorf("got %q, want it to end in %q", got, want)
	}
	if got := behind(nil); strings.Contains(got, "pool") || !strings.Contains(got, "Concurrency") {
		t.Errorf("without a wait for connections, got %q", got)
	}
}
