package meshmap

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/snapshot"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/natsx/roster"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/mesh"
)

// endpointsService stands for all webhook endpoints, of which there can be thousands. No subscription has this name.
const endpointsService = "webhook endpoints"

// A taker is a subscription's handlers for one consumer, or all webhook endpoints of that consumer.
type taker struct {
	service, subscription string
	kind                  client.MapHandlerKind
	state                 client.MapHandlerState
	health                *client.SubscriptionHealth // nil for webhook endpoints
	owner                 bool
	types                 []string // event types; one that ends with * is a prefix
}

// takers returns the takers by consumer.
func (f *facts) takers() map[string][]*taker {
	processes := map[string][]*roster.SubscriptionInfo{}
	for _, p := range f.snap.Processes {
		for i := range p.Subscriptions {
			processes[p.Subscriptions[i].Name] = append(processes[p.Subscriptions[i].Name], &p.Subscriptions[i])
		}
	}
	all, ofEndpoints := f.endpointTakers(), f.endpointSubscriptions()
	for i := range f.snap.Subscriptions {
		sub := &f.snap.Subscriptions[i]
		if sub.Durable == nil || ofEndpoints[sub.Name] || endpoints.IsRouter(sub) {
			continue
		}
		for _, consumer := range sub.Consumers {
			source := f.sourceOf(consumer)
			all[source] = append(all[source], f.takerOf(sub, consumer, processes[sub.Name]))
		}
	}
	for _, list := range all {
		for _, t := range list {
			slices.Sort(t.types)
			t.types = slices.Compact(t.types)
		}
	}
	return all
}

// sourceOf returns the consumer under which the map shows another's events. A tap is a listener of its source.
func (f *facts) sourceOf(consumer string) string {
	return cmp.Or(f.snap.Taps[consumer].Source, consumer)
}

func (f *facts) takerOf(sub *meshtype.SubscriptionState, consumer string, processes []*roster.SubscriptionInfo) *taker {
	tap, isTap := f.snap.Taps[consumer]
	t := &taker{
		service: cmp.Or(f.services[sub.Name], f.serviceOf(sub.Name)), subscription: sub.Name, kind: client.MapOwner,
		state: client.MapRunning, owner: !isTap, health: snapshot.ToAPI(f.health[sub.Name]),
	}
	if isTap {
		t.kind = client.MapTap
	}
	for _, p := range processes {
		t.types = append(t.types, p.Routes[consumer]...)
	}
	if len(processes) == 0 {
		t.types = slices.Collect(maps.Keys(tap.Types))
		if len(t.types) == 0 { // only processes know the handlers, so no type may be called unhandled
			t.types = []string{mesh.AnyType}
		}
		if sub.Durable.Waiting == 0 {
			t.state = client.MapStopped
		}
	}
	if sub.Durable.Paused {
		t.state = client.MapPaused
	}
	return t
}

// endpointTakers joins the endpoints of each consumer in one taker. It is paused if all of them are disabled.
func (f *facts) endpointTakers() map[string][]*taker {
	all := map[string][]*taker{}
	for i := range f.snap.Endpoints {
		e := &f.snap.Endpoints[i]
		consumers := e.Consumers
		if e.Owner != "" {
			consumers = []string{e.Owner}
		}
		for _, consumer := range consumers {
			if all[consumer] == nil {
				all[consumer] = []*taker{{service: endpointsService, kind: client.MapEndpoints, state: client.MapPaused}}
			}
			t := all[consumer][0]
			t.owner = t.owner || e.Owner != ""
			t.types = append(t.types, e.EventTypes...)
			if len(e.EventTypes) == 0 {
				t.types = append(t.types, mesh.AnyType)
			}
			if e.Enabled {
				t.state = client.MapRunning
			}
		}
	}
	return all
}

func (f *facts) endpointSubscriptions() map[string]bool {
	names := map[string]bool{}
	for i := range f.snap.Endpoints {
		names[f.snap.Endpoints[i].Subscription] = true
	}
	return names
}

// serviceOf returns the longest name of an outbox that a subscription's name starts with, as billing-refunds does with
// billing. Without such an outbox, the subscription is a service of its own.
func (f *facts) serviceOf(subscription string) (service string) {
	for i := range f.outboxes {
		name := f.outboxes[i].Name
		rest, found := strings.CutPrefix(subscription, name)
		if found && len(name) > len(service) && (rest == "" || rest[0] == '-' || rest[0] == '_') {
			service = name
		}
	}
	return cmp.Or(service, subscription)
}
