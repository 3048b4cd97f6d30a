package admin

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"jetmesh/admin/client"
	"jetmesh/internal/engine/sibling"
	"jetmesh/mesh"
)

// aggregateBlocked is the errorCode that marks a cause as blocked aggregates, since clients know a closed set of codes.
const aggregateBlocked = "aggregate_blocked"

// How many blocked aggregates a subscription names.
const (
	maxBlockedInList   = 100
	maxBlockedInDetail = 1000
)

// readBlocked follows the reading of subscriptions and endpoints.
func (s *service) readBlocked(ctx context.Context, seen *sight) error {
	ordered := map[string]bool{}
	for i := range seen.subscriptions {
		if d := seen.subscriptions[i].Durable; d != nil && d.Ordered {
			ordered[d.Subscription] = true
		}
	}
	for i := range seen.endpoints {
		if seen.endpoints[i].Ordered {
			ordered[seen.endpoints[i].Subscription] = true
		}
	}
	blocked, err := s.Mesh.Engine(sibling.Only).BlockedIn(ctx, s.Failures, ordered)
	if err == nil {
		seen.blocked = blocked
	}
	return err
}

// blockedCauses names each subscription's oldest blocked aggregate. A failing endpoint is reported once, as an endpoint.
func blockedCauses(seen *sight) (causes []client.Cause) {
	failing := map[string]bool{}
	for i := range seen.endpoints {
		e := &seen.endpoints[i]
		failing[e.Subscription] = !e.Enabled || !e.FailingSince.IsZero() || !e.PausedUntil.IsZero()
	}
	t, backlogs := tally{blocked: seen.blocked}, seen.backlogs()
	for _, name := range slices.Sorted(maps.Keys(seen.blocked)) {
		if failing[name] {
			continue
		}
		keys := seen.blocked[name]
		first := &keys[0]
		subject := fmt.Sprintf("%s/%s is", first.AggregateType, first.AggregateID)
		if len(keys) > 1 {
			subject = fmt.Sprintf("%s/%s and %s are", first.AggregateType, first.AggregateID, count(len(keys)-1, "other aggregate"))
		}
		causes = append(causes, client.Cause{
			Kind: "subscription", Code: client.EventsWaiting, ErrorCode: aggregateBlocked, Text: fmt.Sprintf("%s blocked in %s.", subject, name),
			Subscription: name, Count: t.of(name, 0, backlogs[name].unacked).Blocked, Since: first.Since.UTC(), SampleId: first.Head.EventID, Command: "subs show " + name,
		})
	}
	return causes
}

func blockedKeys(blocked []mesh.BlockedKey, limit int) (keys []string) {
	for i := range min(len(blocked), limit) {
		keys = append(keys, blocked[i].AggregateType+"/"+blocked[i].AggregateID)
	}
	return keys
}

func blockedAggregates(blocked []mesh.BlockedKey) (list []client.BlockedAggregate) {
	for i := range min(len(blocked), maxBlockedInDetail) {
		b := &blocked[i]
		list = append(list, client.BlockedAggregate{AggregateType: b.AggregateType, AggregateId: b.AggregateID, EventId: b.Head.EventID, Since: b.Since.UTC(), Blocked: max(b.Followers, 0)})
	}
	return list
}
