package subscribers

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/natsx/floors"
	"jetmesh/internal/webhooks/hookstream"
)

// MaxListedTenants bounds [meshtype.FairQueue].Tenants.
const MaxListedTenants = 10

// fairReportTTL is how long the report of a relay that has died still counts.
const fairReportTTL = 30 * time.Second

// A fairReport has one outbox's queues, by consumer. It is stored in NATS, so its JSON must stay compatible.
type fairReport struct {
	At     time.Time                     `json:"at"`
	Queues map[string]meshtype.FairQueue `json:"queues"`
}

func (r fairReport) expired(now time.Time) bool { return now.Sub(r.At) > fairReportTTL }

// PutFairQueues replaces an outbox's report on the events that wait for their turn.
func (s Store) PutFairQueues(ctx context.Context, source string, queues map[string]meshtype.FairQueue, now time.Time) error {
	_, err := changeDocument(ctx, s, floors.FairQueues, func(stored *map[string]fairReport) bool {
		_, listed := (*stored)[source]
		next := map[string]fairReport{}
		for other, r := range *stored {
			if other != source && !r.expired(now) {
				next[other] = r
			}
		}
		if len(queues) > 0 {
			next[source] = fairReport{now.UTC(), queues}
		}
		*stored = next
		return listed || len(queues) > 0
	})
	return err
}

// IsFair reports whether a relay may serve a durable's tenants in turn: it has FairBy, or is a router of webhooks.
func IsFair(d meshtype.Durable) bool {
	return d.FairBy != "" || hookstream.IsRouter(d.Subscription)
}

// AddFairQueues sets the FairQueue of each fair durable whose consumers have waiting events in some outbox.
func (s Store) AddFairQueues(ctx context.Context, durables []meshtype.Durable, now time.Time) error {
	var reports map[string]fairReport
	if _, err := loadDocument(ctx, s, floors.FairQueues, &reports); err != nil {
		return err
	}
	maps.DeleteFunc(reports, func(_ string, r fairReport) bool { return r.expired(now) })
	for i, d := range durables {
		var queues []meshtype.FairQueue
		for _, r := range reports {
			for _, consumer := range d.Consumers {
				if q, waits := r.Queues[consumer]; waits && IsFair(d) {
					queues = append(queues, q)
				}
			}
		}
		if len(queues) > 0 {
			durables[i].FairQueue = sumOf(queues)
		}
	}
	return nil
}

func sumOf(queues []meshtype.FairQueue) *meshtype.FairQueue {
	sum, byTenant := &meshtype.FairQueue{OldestAt: queues[0].OldestAt}, map[string]int{}
	for _, q := range queues {
		sum.Events += q.Events
		sum.Overflows = sum.Overflows || q.Overflows
		if q.OldestAt.Before(sum.OldestAt) {
			sum.OldestAt = q.OldestAt
		}
		for _, t := range q.Tenants {
			byTenant[t.Tenant] += t.Events
		}
	}
	for tenant, events := range byTenant {
		sum.Tenants = append(sum.Tenants, meshtype.TenantEvents{Tenant: tenant, Events: events})
	}
	slices.SortFunc(sum.Tenants, func(a, b meshtype.TenantEvents) int {
		return cmp.Or(b.Events-a.Events, strings.Compare(a.Tenant, b.Tenant))
	})
	sum.Tenants = sum.Tenants[:min(len(sum.Tenants), MaxListedTenants)]
	return sum
}
