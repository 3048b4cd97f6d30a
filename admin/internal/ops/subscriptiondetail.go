package ops

import (
	"cmp"
	"context"
	"slices"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/snapshot"
	"jetmesh/internal/engine/taptypes"
	"jetmesh/internal/jsx/kv"
	"jetmesh/internal/jsx/roster"
	"jetmesh/mesh"
)

// addDetails adds a subscription's counts, blocked aggregates, hung handlers and passed-over event types.
func (s *Handlers) addDetails(ctx context.Context, sub *client.Subscription, state *mesh.SubscriptionState, processes []roster.Process) (err error) {
	t := s.currentTally(ctx)
	blocked := t.Blocked[sub.Name]
	if state.Durable != nil && state.Durable.Ordered {
		if blocked, err = s.Mesh.Blocked(ctx, sub.Name); err != nil {
			return err
		}
	}
	t.Blocked = map[string][]mesh.BlockedKey{sub.Name: blocked}
	sub.BlockedKeys, sub.BlockedAggregates = blockedKeys(blocked, maxBlockedInDetail), blockedAggregates(blocked)
	sub.Counts = new(t.Counts(sub.Name, sub.Lag, sub.AckPending))
	for _, p := range processes {
		for _, h := range p.Hung {
			if h.Subscription == sub.Name && s.Mesh.Now().Sub(p.SeenAt) <= roster.HungReportTTL {
				sub.Hung = append(sub.Hung, client.HungHandlers{Instance: p.Instance, Handlers: h.Handlers, EventId: h.EventID, Since: h.Since})
			}
		}
	}
	if state.Kind == mesh.KindTap && state.Durable != nil {
		sub.PassedOver, err = s.passedOverTypes(ctx, state, processes)
	}
	return err
}

func (s *Handlers) passedOverTypes(ctx context.Context, tap *mesh.SubscriptionState, processes []roster.Process) (list []client.PassedOverType, err error) {
	var types taptypes.Types
	if _, _, err := kv.Open(s.Mesh.JetStream(), s.Mesh.Names.FloorsBucket()).Load(ctx, taptypes.Key(tap.Name), &types); err != nil {
		return nil, err
	}
	types.LearnFrom(processes, tap.Name)
	for _, span := range types.Passed {
		if !span.Expired(s.Mesh.Now()) && slices.Contains(tap.Consumers, span.Consumer) {
			list = append(list, client.PassedOverType{Consumer: span.Consumer, EventType: span.Type, NeedsRefill: types.Handles(span.Consumer, span.Type)})
		}
	}
	slices.SortFunc(list, func(a, b client.PassedOverType) int {
		return cmp.Or(cmp.Compare(a.Consumer, b.Consumer), cmp.Compare(a.EventType, b.EventType))
	})
	return slices.Compact(list), nil // a type occurs once for each outbox
}

// These limit the blocked aggregates that a response lists for one subscription.
const (
	maxBlockedInList   = 100
	maxBlockedInDetail = 1000
)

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

// currentTally counts the events in the latest snapshot. It may wait for a refresh; see [snapshot.Cache.Latest].
func (s *Handlers) currentTally(ctx context.Context) *snapshot.Tally {
	var snap snapshot.Snapshot
	if s.Snapshots != nil {
		snap = s.Snapshots.Latest(ctx)
	}
	return snap.Tally(s.Failures)
}
