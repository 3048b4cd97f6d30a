package meshmap

import (
	"cmp"
	"slices"
	"time"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/snapshot"
	"jetmesh/internal/diagnose/subhealth"
	"jetmesh/internal/webhooks/hookstream"
)

// facts are what a map is built from.
type facts struct {
	snap     *snapshot.Snapshot
	outboxes []outboxTraffic
	failures []snapshot.TypeFailures
	health   map[string]subhealth.Health
	services map[string]string // by subscription; empty unless the map is grouped by them
}

type outboxTraffic struct {
	client.OutboxAnswer
	client.Traffic // empty unless the outbox answered
}

// A route is the way of one event type from one outbox to one consumer.
type route struct{ eventType, consumer, outbox string }

// A load is what travels on a route.
type load struct {
	copies    bool
	perMinute float64
	lastAt    time.Time
	failures  map[string]failureCounts // by subscription; "" for webhook endpoints
}

type failureCounts struct{ retrying, exhausted int }

// completeTopics takes the published types of outboxes that did not answer from their relays' reports.
func (f *facts) completeTopics() {
	for _, report := range f.snap.Topics.Mesh.Reports {
		i := slices.IndexFunc(f.outboxes, func(o outboxTraffic) bool { return !o.Answered && o.Source == report.Source })
		for eventType, log := range report.Types {
			if i >= 0 && log.Kept > 0 {
				f.outboxes[i].Topics = append(f.outboxes[i].Topics, client.TrafficTopic{EventType: eventType, LastAt: log.Newest})
			}
		}
	}
}

// routes returns every route that has events, failures or a subscriber.
func (f *facts) routes() map[route]*load {
	subscribers := map[string][]string{}
	for _, s := range f.snap.Topics.Mesh.Subscribers {
		for _, eventType := range s.Active() {
			subscribers[eventType] = append(subscribers[eventType], s.Consumer)
		}
	}
	all, published := map[route]*load{}, map[route]bool{}
	for i := range f.outboxes {
		o := &f.outboxes[i]
		for _, t := range o.Topics {
			published[route{eventType: t.EventType, outbox: o.Name}] = true
			for _, consumer := range subscribers[t.EventType] {
				all[route{t.EventType, consumer, o.Name}] = &load{copies: true}
			}
		}
		for _, r := range o.Routes {
			// A service that forwards a copy's headers writes events that look like copies.
			key, copies := route{r.EventType, r.Consumer, o.Name}, r.Copies && published[route{eventType: r.EventType, outbox: o.Name}]
			if all[key] == nil && copies && r.PerMinute == 0 {
				continue // the copies of a former subscriber
			}
			l := cmp.Or(all[key], &load{copies: true})
			l.copies = l.copies && copies
			l.perMinute += r.PerMinute
			l.lastAt = later(l.lastAt, r.LastAt)
			all[key] = l
		}
	}
	f.addFailures(all, published)
	return all
}

// unknownOutbox stands for the outbox of failures whose source id the directory lacks.
const unknownOutbox = "unknown outbox"

func (f *facts) addFailures(all map[route]*load, published map[route]bool) {
	names, ofEndpoints := map[string]string{}, f.endpointSubscriptions()
	for i := range f.outboxes {
		names[f.outboxes[i].Source] = f.outboxes[i].Name
	}
	for _, source := range f.snap.OwnSources { // former ids too
		names[source] = cmp.Or(names[source], names[f.snap.Relay.Source])
	}
	for _, g := range f.failures {
		key := route{g.EventType, f.sourceOf(g.Consumer), cmp.Or(names[g.Source], unknownOutbox)}
		if all[key] == nil {
			all[key] = &load{copies: published[route{eventType: key.eventType, outbox: key.outbox}]}
		}
		l := all[key]
		if l.failures == nil {
			l.failures = map[string]failureCounts{}
		}
		if ofEndpoints[g.Subscription] || hookstream.IsRouter(g.Subscription) {
			g.Subscription = ""
		}
		sum := l.failures[g.Subscription]
		l.failures[g.Subscription] = failureCounts{sum.retrying + g.Retrying, sum.exhausted + g.Exhausted}
	}
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
