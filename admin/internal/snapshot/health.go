package snapshot

import (
	"context"
	"time"

	"jetmesh/admin/client"
	"jetmesh/internal/diagnose/subhealth"
)

// healthTimeout bounds the reads that only the health of subscriptions needs.
const healthTimeout = time.Second

// readHealth must run after both servers were read. Its errors do not mean that NATS is down.
func (c *Cache) readHealth(ctx context.Context, snap *Snapshot) {
	ctx, cancel := context.WithTimeout(ctx, healthTimeout)
	defer cancel()
	snap.noRelay = false
	if snap.Relay.LeaseHolder == "" || !snap.IsCurrent(PostgresServer) {
		snap.noRelay, _ = subhealth.NoRelayRuns(ctx, c.deps.Mesh)
	}
	snap.oldest = subhealth.ReadOldest(ctx, c.deps.Mesh, snap.Subscriptions, snap.oldest)
	snap.natsTime = c.deps.Mesh.Now()
}

// readRelay also notes since when the outbox has had no active relay.
func (c *Cache) readRelay(ctx context.Context, snap *Snapshot) error {
	relay, lapsed, err := c.deps.RelayAndLapse(ctx)
	if err != nil {
		return err
	}
	switch {
	case relay.LeaseHolder != "":
		snap.NoRelaySince = time.Time{}
	case lapsed > 0:
		snap.NoRelaySince = time.Now().Add(-lapsed)
	case snap.Relay.LeaseHolder != "" || snap.Relay.LeaseEpoch != relay.LeaseEpoch && snap.Relay.Source != "":
		snap.NoRelaySince = time.Now() // a relay that stops cleanly leaves no time in Postgres
	}
	if relay.LeaseHolder != "" || relay.LeaseEpoch == 0 {
		snap.RelayMissedAt = time.Time{}
	} else if snap.RelayMissedAt.IsZero() {
		snap.RelayMissedAt = time.Now().Add(-lapsed)
	}
	snap.Relay = relay
	return nil
}

// HealthFacts returns what the verdicts on subscriptions rest on.
func (s *Snapshot) HealthFacts(t *Tally) *subhealth.Facts {
	f := &subhealth.Facts{
		Now: s.natsTime, NoRelay: s.noRelay, Oldest: s.oldest, Incomplete: !s.IsCurrent(NATSServer) || t.stale, QueuedAt: map[string]time.Time{},
		Failures: map[string]subhealth.Failures{}, Endpoints: map[string]subhealth.Endpoint{}, Queued: map[string]int{}, Emptying: map[string]bool{},
	}
	f.SetProcesses(s.Processes)
	for name, n := range t.failures {
		f.Failures[name] = subhealth.Failures{Retrying: n.retrying, Exhausted: n.exhausted}
	}
	for i := range s.Endpoints {
		e := &s.Endpoints[i]
		f.Queued[e.Subscription] = e.Waiting
		f.Endpoints[e.Subscription] = subhealth.Endpoint{
			Disabled: !e.Enabled, GivenUp: e.EnabledChangedBy == "jetmesh", Paused: !e.PausedUntil.IsZero(), Failing: !e.FailingSince.IsZero(),
		}
	}
	for name, q := range s.LateQueues.ByName {
		f.QueuedAt[name] = q.Since.UTC()
	}
	if s.Topics.Mesh != nil {
		for _, sub := range s.Topics.Mesh.Subscribers {
			f.Emptying[sub.Consumer] = sub.AwaitsEmptying()
		}
	}
	return f
}

// ToAPI converts a verdict.
func ToAPI(h subhealth.Health) *client.SubscriptionHealth { return new(client.SubscriptionHealth(h)) }
