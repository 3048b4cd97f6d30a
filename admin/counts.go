package admin

import (
	"context"
	"strings"

	"jetmesh/admin/client"
	"jetmesh/internal/jsx/hookstream"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// A tally is the one source of the event counts in the overview, subscriptions and endpoints. Failures of this outbox's events at
// their owners come from its rows, all others from the failure records, as in the failure groups.
type tally struct {
	failures map[string]failureCounts // by subscription; "" for consumers without an owner
	rows     failureCounts            // of this outbox
	ofType   map[typeKey]client.TypeFailures
	blocked  map[string][]mesh.BlockedKey
}

type failureCounts struct {
	retrying, exhausted, skipped int
	unacked                      int // of retrying: their messages still count in the subscription's lag
}

type typeKey struct{ subscription, source, consumer, eventType string }

func (f failureCounts) plus(status string, total, retryable, postponed int) failureCounts {
	if status == outbox.StatusSkipped {
		f.skipped += total
		return f
	}
	f.retrying, f.exhausted, f.unacked = f.retrying+retryable, f.exhausted+total-retryable, f.unacked+retryable-postponed
	return f
}

// tally counts the events in a snapshot and in the failure records.
func (s *sight) tally(failures *mesh.View) *tally {
	t := &tally{failures: map[string]failureCounts{}, ofType: map[typeKey]client.TypeFailures{}, blocked: s.blocked}
	add := func(key typeKey, status string, total, retryable, postponed int) {
		t.failures[key.subscription] = t.failures[key.subscription].plus(status, total, retryable, postponed)
		if status == outbox.StatusFailed {
			sum := t.ofType[key]
			sum.Groups, sum.Count, sum.Exhausted = sum.Groups+1, sum.Count+total, sum.Exhausted+total-retryable
			t.ofType[key] = sum
		}
	}
	records, _ := failures.GroupsBeside(mesh.RecordFilter{}, s.own)
	for _, g := range records {
		add(typeKey{g.Subscription, g.Source, g.Consumer, g.EventType}, g.Status, g.Total, g.Retryable, 0)
	}
	owners := s.owners()
	for _, groups := range [][]outbox.FailureGroup{s.failures, s.unlisted} {
		for i := range groups {
			g := &groups[i]
			t.rows = t.rows.plus(g.Status, g.Total, g.Retryable, g.Postponed)
			add(typeKey{owners[g.Consumer], s.relay.Source, g.Consumer, g.EventType}, g.Status, g.Total, g.Retryable, g.Postponed)
		}
	}
	return t
}

// failuresOfType sums up all failure groups that have the subscription, outbox, consumer and event type of a cause.
func (t *tally) failuresOfType(c *client.Cause) client.TypeFailures {
	return t.ofType[typeKey{c.Subscription, c.Source, c.Consumer, c.EventType}]
}

// of divides a subscription's messages among the states. undelivered includes everything in a webhook queue.
func (t *tally) of(name string, undelivered, unacked int) client.Counts {
	f := t.failures[name]
	c := client.Counts{Retrying: f.retrying, Exhausted: f.exhausted, Skipped: f.skipped, BlockedAggregates: len(t.blocked[name])}
	running := max(unacked-f.unacked, 0)
	for i := range t.blocked[name] {
		c.Blocked += max(t.blocked[name][i].Followers, 0)
	}
	c.Blocked = min(c.Blocked, running)
	c.InFlight = running - c.Blocked
	if c.Pending = undelivered; strings.HasPrefix(name, hookstream.QueuePrefix) { // a queue keeps its retrying events among the others
		c.Pending = max(undelivered-max(f.unacked-unacked, 0), 0)
	}
	c.Waiting = c.Pending + c.InFlight + c.Blocked
	return c
}

// backlog is the messages that a subscription or webhook queue has not settled.
type backlog struct {
	undelivered, unacked int
	listed               bool // by listSubscriptions
}

func (s *sight) backlogs() map[string]backlog {
	all := map[string]backlog{}
	for i := range s.subscriptions {
		b := backlog{listed: true}
		if d := s.subscriptions[i].Durable; d != nil {
			b.undelivered, b.unacked = int(d.Pending), d.AckPending
		}
		if name := s.subscriptions[i].Name; !all[name].listed || s.subscriptions[i].Durable != nil {
			all[name] = b
		}
	}
	for i := range s.endpoints {
		b := all[s.endpoints[i].Subscription]
		b.undelivered += s.endpoints[i].Waiting
		all[s.endpoints[i].Subscription] = b
	}
	return all
}

func (t *tally) totals(seen *sight) client.MeshCounts {
	sums := client.MeshCounts{Outbox: client.Counts{Retrying: t.rows.retrying, Exhausted: t.rows.exhausted, Skipped: t.rows.skipped}}
	backlogs := seen.backlogs()
	for name := range t.failures {
		if _, known := backlogs[name]; !known {
			backlogs[name] = backlog{}
		}
	}
	for name, b := range backlogs {
		c := t.of(name, b.undelivered, b.unacked)
		if addCounts(&sums.All, c); !b.listed && strings.HasPrefix(name, hookstream.QueuePrefix) {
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
	sum.Exhausted += c.Exhausted
	sum.Skipped += c.Skipped
}

// owners maps each consumer to the subscription that owns it.
func (s *sight) owners() map[string]string {
	owners := map[string]string{}
	for i := range s.subscriptions {
		if sub := &s.subscriptions[i]; sub.Kind == mesh.KindOwner && sub.Durable != nil {
			for _, consumer := range sub.Consumers {
				owners[consumer] = sub.Name
			}
		}
	}
	return owners
}

// readFailures reads the failure groups of this outbox, and sums up the events of the groups that the list has no room for.
func (l *lookout) readFailures(ctx context.Context, seen *sight) error {
	groups, more, err := l.Schema.FailureGroups(ctx, l.DB, outbox.GroupFilter{})
	var rest []outbox.FailureGroup
	if err == nil && more {
		rest, err = l.Schema.FailureSummary(ctx, l.DB, outbox.GroupFilter{})
	}
	if err == nil {
		seen.failures, seen.unlisted = groups, without(rest, groups)
	}
	return err
}

// without subtracts groups from the summary that includes them.
func without(summary, groups []outbox.FailureGroup) (rest []outbox.FailureGroup) {
	key := func(g *outbox.FailureGroup) [4]string {
		return [4]string{g.Consumer, g.EventType, g.AggregateType, g.Status}
	}
	sums := map[[4]string]*outbox.FailureGroup{}
	for i := range summary {
		sums[key(&summary[i])] = &summary[i]
	}
	for i := range groups {
		if g, sum := &groups[i], sums[key(&groups[i])]; sum != nil {
			sum.Total, sum.Retryable, sum.Postponed = sum.Total-g.Total, sum.Retryable-g.Retryable, sum.Postponed-g.Postponed
		}
	}
	for i := range summary {
		if summary[i].Total > 0 {
			rest = append(rest, summary[i])
		}
	}
	return rest
}
