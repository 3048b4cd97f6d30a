package snapshot

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/access"
	"jetmesh/internal/diagnose/lasterror"
	"jetmesh/internal/diagnose/subhealth"
	"jetmesh/internal/diagnose/subview"
	"jetmesh/internal/engine/marks"
	"jetmesh/webhook"
)

// healthFacts are the facts that only the verdicts on subscriptions need.
type healthFacts struct {
	natsTime time.Time
	noRelay  bool // no outbox of the mesh has an active relay
	oldest   subhealth.Oldest
	losses   map[string][]*marks.Loss
	rewinds  marks.Rewinds
	unread   []string

	queues       subhealth.Queues
	queuesReadAt time.Time
	queuesErr    error
}

// queuesInterval is the minimum time between reads of the webhook queues, which take up to 200 payloads.
const queuesInterval = 15 * time.Second

// readHealth must run after both servers were read. Its errors do not mean that NATS is down.
func (c *Cache) readHealth(ctx context.Context, snap *Snapshot) {
	ctx, cancel := context.WithTimeout(ctx, QueryTimeout)
	defer cancel()
	h, m := &snap.health, c.deps.Mesh
	h.unread = nil
	note := func(fact string, err error) {
		if err != nil {
			c.log.Debug().Err(err).Str("fact", fact).Msg("cannot read a fact about health")
			h.unread = append(h.unread, fact)
		}
	}
	note("subscribers", snap.Topics.err)
	h.noRelay = false
	if snap.Relay.LeaseHolder == "" || !snap.IsCurrent(PostgresServer) {
		note("relays", storeOnSuccess(&h.noRelay)(subhealth.NoRelayRuns(ctx, m)))
	}
	note("restores", cmp.Or(storeOnSuccess(&h.losses)(subhealth.ReadLosses(ctx, m)), storeOnSuccess(&h.rewinds)(subhealth.ReadRewinds(ctx, m))))
	note("webhook queues", c.readQueues(ctx, snap))
	h.oldest = subhealth.ReadOldest(ctx, m, snap.Subscriptions, h.oldest)
	h.natsTime = m.Now()
}

func (c *Cache) readQueues(ctx context.Context, snap *Snapshot) error {
	h := &snap.health
	if !slices.ContainsFunc(snap.Endpoints, func(e client.WebhookEndpoint) bool { return e.Queued }) {
		h.queues = subhealth.Queues{}
		return nil
	}
	if time.Since(h.queuesReadAt) >= queuesInterval {
		h.queuesReadAt = time.Now()
		failures, _ := subhealth.CountFailures(c.deps.Failures) // HealthFacts notes if they are stale
		known := &subhealth.Facts{Now: c.deps.Mesh.Now(), Failures: failures, Endpoints: snap.endpointStates()}
		h.queuesErr = storeOnSuccess(&h.queues)(subhealth.ReadQueues(ctx, c.deps.Mesh, known))
	}
	return cmp.Or(storeOnSuccess(&h.queues.Unserved)(subhealth.QueuesUnserved(ctx, c.deps.Mesh)), h.queuesErr)
}

// readRelay also notes since when the outbox has had no active relay.
func (c *Cache) readRelay(ctx context.Context, tx sharedTx, snap *Snapshot) error {
	relay, backlog, err := c.deps.RelayAndBacklog(ctx, tx)
	if err != nil {
		return err
	}
	lapsed := max(-backlog.Lease.Left, 0)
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
	snap.unsettled = backlog.Pending > 0 || backlog.OldestUnsettled > 0
	snap.OldestUnsent = backlog.OldestUnpublished()
	return nil
}

// processErrors returns the reports of processes that keep failing, from the servers that answer.
func (s *Snapshot) processErrors() (all []lasterror.Report) {
	if s.IsCurrent(NATSServer) {
		all = append(all, s.errorsInNATS...)
	}
	if s.IsCurrent(PostgresServer) {
		all = append(all, s.errorsInTable...)
	}
	return lasterror.Fold(all)
}

// HealthFacts returns what the verdicts on subscriptions rest on, as far as the caller may see it.
func (s *Snapshot) HealthFacts(ctx context.Context, t *Tally) *subhealth.Facts {
	h := &s.health
	f := &subhealth.Facts{
		Now: cmp.Or(h.natsTime, time.Now()), NoRelay: h.noRelay, Oldest: h.oldest, Losses: h.losses, Rewinds: h.rewinds, Unread: slices.Clip(h.unread), Errors: s.processErrors(),
		Failures: map[string]subhealth.Failures{}, Held: s.Held,
		Queues: subhealth.Queues{Unserved: h.queues.Unserved, ByName: map[string]subhealth.Queue{}}, Endpoints: s.endpointStates(),
		HideErrors: !access.ActorOf(ctx).May(access.ViewDoctor),
	}
	if !s.IsCurrent(NATSServer) || s.At.IsZero() {
		f.Unread = []string{"its state in NATS"}
	} else if t.stale || !s.IsCurrent(PostgresServer) {
		f.Unread = append(f.Unread, "failed events")
	}
	f.SetProcesses(s.Processes)
	f.SetSubscribers(s.Topics.Mesh)
	f.SetDurables(s.Subscriptions)
	for name, n := range t.failures {
		f.Failures[name] = subhealth.Failures{
			Retrying: n.retrying, Exhausted: n.exhausted, Postponed: n.retrying - n.unacked, Planned: n.planned, Overtime: t.overtime[name], Held: t.held[name],
		}
	}
	for _, g := range t.retrying {
		n := f.Failures[g.subscription]
		n.NoteRetrying(g.errorCode, g.since)
		f.Failures[g.subscription] = n
	}
	maps.Copy(f.Queues.ByName, h.queues.ByName)
	for i := range s.Endpoints {
		e := &s.Endpoints[i]
		if q := f.Queues.ByName[e.Subscription]; e.Queued { // the endpoints are read more often than the queues
			q.Waiting = e.Waiting
			q.Consumers = e.Consumers
			f.Queues.ByName[e.Subscription] = q
		}
	}
	return f
}

// IsQueuePaused reports whether an operator has paused a webhook endpoint's queue.
func (s *Snapshot) IsQueuePaused(name string) bool {
	return s.health.queues.ByName[name].PausedUntil.After(s.health.natsTime)
}

func (s *Snapshot) endpointStates() map[string][]subhealth.Endpoint {
	all := map[string][]subhealth.Endpoint{}
	for i := range s.Endpoints {
		e := &s.Endpoints[i]
		all[e.Subscription] = append(all[e.Subscription], s.EndpointState(e))
	}
	return all
}

// EndpointState converts an endpoint's state.
func (s *Snapshot) EndpointState(e *client.WebhookEndpoint) subhealth.Endpoint {
	var unsent webhook.Unsent
	if u := e.Unsent; u != nil {
		unsent = webhook.Unsent{
			TenantsSince: u.TenantsSince, ChosenAt: u.ChosenAt, Resent: u.Resent, Types: strings.Join(u.Types, " "), TypesSince: u.TypesSince, AllTypes: u.AllTypes,
		}
	}
	return subhealth.Endpoint{ID: e.Id, State: webhook.State{
		Disabled: !e.Enabled, Reason: e.EnabledReason, ChangedBy: e.EnabledChangedBy, ChangedAt: e.EnabledChangedAt, FailingSince: e.FailingSince, PausedUntil: e.PausedUntil,
		LostSince: e.LostSince, PurgeAt: e.PurgeAt, Unsent: unsent,
	}}
}

// maxConditions bounds the conditions in a response. Each process of a subscription may add some.
const maxConditions = 10

// ToAPI converts a verdict, with its worst conditions.
func ToAPI(h subhealth.Health) *client.SubscriptionHealth {
	h.Conditions = h.Conditions[:min(len(h.Conditions), maxConditions)]
	return subview.Health(h)
}
