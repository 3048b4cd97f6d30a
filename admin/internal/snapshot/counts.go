package snapshot

import (
	"context"
	"strings"
	"time"

	"jetmesh/admin/client"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/view"
	"jetmesh/internal/operator"
	"jetmesh/internal/webhooks/hookstream"
	"jetmesh/outbox"
)

// A Tally is the single source of the event counts in the overview, subscriptions and endpoints. As in the failure
// groups, an owner's failures of this outbox's events are counted from the rows, and all other failures from the
// failure records.
type Tally struct {
	failures map[string]failureCounts // failure counts by subscription; "" for consumers without an owner
	rows     failureCounts            // totals of this outbox's rows
	ofType   map[typeKey]client.TypeFailures
	retrying []retryingGroup
	overtime map[string]view.Overtime
	held     map[string]int // events by subscription
	Blocked  map[string][]meshtype.BlockedKey
	snap     *Snapshot
	stale    bool // the failure records may be out of date
	partial  bool // they are stale, or a server has not answered all queries
}

type failureCounts struct {
	retrying, exhausted, skipped int
	planned                      int // the retrying events that their handler has postponed
	unacked                      int // the retrying events whose messages still count in the subscription's lag
}

type retryingGroup struct {
	subscription, errorCode string
	since                   time.Time
}

type typeKey struct{ subscription, source, consumer, eventType string }

func (f failureCounts) plus(status string, total, retryable, postponed, planned int) failureCounts {
	if status == outbox.StatusSkipped {
		f.skipped += total
		return f
	}
	f.retrying += retryable
	f.planned += planned
	f.exhausted += total - retryable
	f.unacked += retryable - postponed
	return f
}

// Tally counts the events in a snapshot and in the failure records.
func (s *Snapshot) Tally(failures *view.View) *Tally {
	t := &Tally{failures: map[string]failureCounts{}, ofType: map[typeKey]client.TypeFailures{}, Blocked: s.Blocked, snap: s}
	add := func(key typeKey, status string, total, retryable, postponed, planned int) {
		t.failures[key.subscription] = t.failures[key.subscription].plus(status, total, retryable, postponed, planned)
		if status == outbox.StatusFailed && total > planned {
			sum := t.ofType[key]
			sum.Groups++
			sum.Count += total - planned
			sum.Exhausted += total - retryable
			t.ofType[key] = sum
		}
	}
	records, fresh := failures.GroupsBeside(meshtype.RecordFilter{}, s.OwnSources)
	t.stale = fresh.Stale
	t.partial = fresh.Stale || s.At.IsZero() || !s.IsCurrent(NATSServer, PostgresServer)
	t.overtime = failures.Overtime()
	for _, g := range records {
		add(typeKey{g.Subscription, g.Source, g.Consumer, g.EventType}, g.Status, g.Total, g.Retryable, g.InOutbox, g.Planned)
		if g.Retryable > g.Planned {
			t.retrying = append(t.retrying, retryingGroup{g.Subscription, g.ErrorCode, g.FirstSeenAt})
		}
	}
	owners := s.Owners()
	t.held = map[string]int{}
	for _, h := range s.Held {
		t.held[owners[h.Consumer]] += int(h.Events)
	}
	for _, groups := range [][]operator.FailureGroup{s.Failures, s.unlistedFailures} {
		for i := range groups {
			g := &groups[i]
			t.rows = t.rows.plus(g.Status, g.Total, g.Retryable, g.Postponed, g.Planned)
			add(typeKey{owners[g.Consumer], s.Relay.Source, g.Consumer, g.EventType}, g.Status, g.Total, g.Retryable, g.Postponed, g.Planned)
			if g.Retryable > g.Planned {
				t.retrying = append(t.retrying, retryingGroup{owners[g.Consumer], g.ErrorCode, g.FirstSeenAt})
			}
		}
	}
	return t
}

// FailuresOfType sums up all failure groups that have the subscription, outbox, consumer and event type of a cause.
func (t *Tally) FailuresOfType(c *client.Cause) client.TypeFailures {
	return t.ofType[typeKey{c.Subscription, c.Source, c.Consumer, c.EventType}]
}

// Counts splits a subscription's messages by state. For a webhook queue, undelivered is the number of all its messages.
func (t *Tally) Counts(name string, undelivered, unacked int) client.Counts {
	f := t.failures[name]
	c := client.Counts{Retrying: f.retrying, Planned: f.planned, Exhausted: f.exhausted, Skipped: f.skipped, BlockedAggregates: len(t.Blocked[name]), Incomplete: t.partial}
	c.InFlight = max(unacked-f.unacked, 0)
	c.Blocked = t.held[name]
	c.Pending = undelivered
	if strings.HasPrefix(name, hookstream.QueuePrefix) { // a queue's messages include its retrying events
		c.Pending = max(undelivered-max(f.unacked-unacked, 0), 0)
	}
	c.Waiting = c.Pending + c.InFlight + c.Blocked
	return c
}

// A backlog counts the messages that a subscription or webhook queue has not settled.
type backlog struct {
	Undelivered, Unacked int
	listed               bool // the subscription appears in the list of subscriptions
}

// Backlogs returns the backlog of each subscription and webhook queue, by name.
func (s *Snapshot) Backlogs() map[string]backlog {
	all := map[string]backlog{}
	for i := range s.Subscriptions {
		b := backlog{listed: true}
		if d := s.Subscriptions[i].Durable; d != nil {
			b.Undelivered = int(d.Undelivered())
			b.Unacked = d.AckPending
		}
		if name := s.Subscriptions[i].Name; !all[name].listed || s.Subscriptions[i].Durable != nil {
			all[name] = b
		}
	}
	for i := range s.Endpoints {
		if e := &s.Endpoints[i]; e.Queued {
			all[e.Subscription] = backlog{Undelivered: e.Waiting}
		}
	}
	return all
}

// Totals sums up the counts for the whole mesh, for this outbox, and for the webhook queues.
func (t *Tally) Totals(snap *Snapshot) client.MeshCounts {
	sums := client.MeshCounts{Outbox: client.Counts{Retrying: t.rows.retrying, Planned: t.rows.planned, Exhausted: t.rows.exhausted, Skipped: t.rows.skipped}}
	sums.All.Incomplete = t.partial
	sums.Queues.Incomplete = t.partial
	backlogs := snap.Backlogs()
	for name := range t.failures {
		if _, known := backlogs[name]; !known {
			backlogs[name] = backlog{}
		}
	}
	for name, b := range backlogs {
		c := t.Counts(name, b.Undelivered, b.Unacked)
		addCounts(&sums.All, c)
		if !b.listed && strings.HasPrefix(name, hookstream.QueuePrefix) {
			addCounts(&sums.Queues, c)
		}
	}
	return sums
}

func addCounts(sum *client.Counts, c client.Counts) {
	sum.Waiting += c.Waiting
	sum.Pending += c.Pending
	sum.InFlight += c.InFlight
	sum.Blocked += c.Blocked
	sum.BlockedAggregates += c.BlockedAggregates
	sum.Retrying += c.Retrying
	sum.Planned += c.Planned
	sum.Exhausted += c.Exhausted
	sum.Skipped += c.Skipped
}

// Owners maps each consumer to the subscription that owns it.
func (s *Snapshot) Owners() map[string]string {
	owners := map[string]string{}
	for i := range s.Subscriptions {
		if sub := &s.Subscriptions[i]; sub.Durable != nil {
			for _, consumer := range sub.Consumers {
				owners[consumer] = sub.Name
			}
		}
	}
	return owners
}

// readFailures reads this outbox's failure groups. If the list is truncated, it also sums up the remaining groups.
func (c *Cache) readFailures(ctx context.Context, tx sharedTx, snap *Snapshot) error {
	groups, more, err := operator.Schema(c.deps.Schema).FailureGroups(ctx, tx, operator.GroupFilter{})
	var rest []operator.FailureGroup
	if err == nil && more {
		rest, err = operator.Schema(c.deps.Schema).FailureSummary(ctx, tx, operator.GroupFilter{})
	}
	if err == nil {
		snap.Failures = groups
		snap.unlistedFailures = subtractGroups(rest, groups)
	}
	return err
}

// subtractGroups subtracts groups from the summary that includes them.
func subtractGroups(summary, groups []operator.FailureGroup) (rest []operator.FailureGroup) {
	key := func(g *operator.FailureGroup) [4]string {
		return [4]string{g.Consumer, g.EventType, g.AggregateType, g.Status}
	}
	sums := map[[4]string]*operator.FailureGroup{}
	for i := range summary {
		sums[key(&summary[i])] = &summary[i]
	}
	for i := range groups {
		if g, sum := &groups[i], sums[key(&groups[i])]; sum != nil {
			sum.Total = sum.Total - g.Total
			sum.Retryable = sum.Retryable - g.Retryable
			sum.Postponed = sum.Postponed - g.Postponed
			sum.Planned = sum.Planned - g.Planned
		}
	}
	for i := range summary {
		if summary[i].Total > 0 {
			rest = append(rest, summary[i])
		}
	}
	return rest
}
