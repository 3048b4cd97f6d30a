package subview

import (
	"context"
	"slices"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/admin/client"
	"jetmesh/internal/diagnose/subhealth"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/natsx/roster"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// Sources are the servers that have a subscription's details.
type Sources struct {
	Mesh   *mesh.Mesh
	DB     *pgxpool.Pool // may be nil, which leaves out the held aggregates
	Schema outbox.Schema
}

// AddDetails adds settings, pace, the tenants in its slots, blocked and held aggregates and hung handlers to the result of [Of].
func (s Sources) AddDetails(ctx context.Context, sub *client.Subscription, state *meshtype.SubscriptionState, blocked []meshtype.BlockedKey, processes []roster.Process) (err error) {
	sub.BlockedKeys = BlockedKeys(blocked, MaxBlocked)
	sub.BlockedAggregates = blockedAggregates(blocked)
	s.addHeld(ctx, sub)
	sub.SlotHolders = slotHolders(sub.Name, processes, s.Mesh.Now())
	if !subhealth.IsWebhooks(state) { // an endpoint has its own settings
		sub.Settings = settingsOf(sub.Name, processes, s.Mesh.Now())
		sub.Pace = PaceOf(sub.Name, processes, s.Mesh.Now())
	}
	for _, p := range processes {
		for _, h := range p.Hung {
			if h.Subscription == sub.Name && s.Mesh.Now().Sub(p.SeenAt) <= roster.HungReportTTL {
				sub.Hung = append(sub.Hung, client.HungHandlers{Instance: p.Instance, Handlers: h.Handlers, EventId: h.EventID, Since: h.Since})
			}
		}
	}
	return err
}

// heldAggregatesTimeout bounds the query for aggregates whose events wait behind an exhausted event.
const heldAggregatesTimeout = 2 * time.Second

// addHeld adds to the blocked aggregates those whose events wait in this outbox behind another. It leaves them
// out while Postgres is down, so that the subscription can still be seen and paused.
func (s Sources) addHeld(ctx context.Context, sub *client.Subscription) {
	if !sub.Ordered || s.DB == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, heldAggregatesTimeout)
	defer cancel()
	held, _ := operator.Schema(s.Schema).HeldAggregates(ctx, s.DB, MaxBlocked, sub.Consumers...)
	for _, h := range held {
		switch i := slices.IndexFunc(sub.BlockedAggregates, func(b client.BlockedAggregate) bool { return b.EventId == h.Head }); {
		case h.Head == "": // no event holds the aggregate any more, so it is about to be released
		case i >= 0: // the blocking event is retrying, so it is listed already
			sub.BlockedAggregates[i].Blocked += int(h.Events)
		case len(sub.BlockedKeys) < MaxBlocked:
			sub.BlockedKeys = append(sub.BlockedKeys, h.AggregateType+"/"+h.AggregateID)
			sub.BlockedAggregates = append(sub.BlockedAggregates, client.BlockedAggregate{
				AggregateType: h.AggregateType, AggregateId: h.AggregateID, EventId: h.Head, Held: !h.HeadInProgress, Blocked: int(h.Events),
				Since: s.Mesh.Now().Add(-h.Oldest).UTC(),
			})
		}
	}
}

// MaxBlocked bounds the blocked and held aggregates in the details.
const MaxBlocked = 1000

// BlockedKeys names up to limit aggregates as type/id.
func BlockedKeys(blocked []meshtype.BlockedKey, limit int) (keys []string) {
	for i := range min(len(blocked), limit) {
		keys = append(keys, blocked[i].AggregateType+"/"+blocked[i].AggregateID)
	}
	return keys
}

func blockedAggregates(blocked []meshtype.BlockedKey) (list []client.BlockedAggregate) {
	for i := range min(len(blocked), MaxBlocked) {
		b := &blocked[i]
		list = append(list, client.BlockedAggregate{AggregateType: b.AggregateType, AggregateId: b.AggregateID, EventId: b.Head.EventID, Since: b.Since.UTC()})
	}
	return list
}
