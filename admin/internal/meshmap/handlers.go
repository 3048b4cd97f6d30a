package meshmap

import (
	"context"
	"encoding/json"
	"net/http"
	"time"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/handler"
	"jetmesh/admin/internal/peers"
	"jetmesh/admin/internal/problem"
	"jetmesh/admin/internal/snapshot"
)

// trafficTTL is how long a reading is reused, so that more viewers add no load to Postgres.
const trafficTTL = 5 * time.Second

// Handlers has the operations of the map.
type Handlers struct {
	*handler.Deps
	snapshots *snapshot.Cache

	reading chan struct{} // a lock that a request can stop waiting for; it guards the fields below
	traffic client.Traffic
	readAt  time.Time
}

// New creates the handlers.
func New(d *handler.Deps, snapshots *snapshot.Cache) *Handlers {
	return &Handlers{Deps: d, snapshots: snapshots, reading: make(chan struct{}, 1)}
}

// GetTraffic returns the event types that this outbox keeps, with their rates.
func (s *Handlers) GetTraffic(ctx context.Context, _ handler.In[handler.None, handler.None]) (handler.Out, error) {
	select {
	case s.reading <- struct{}{}:
		defer func() { <-s.reading }()
	case <-ctx.Done():
		return handler.Out{}, ctx.Err()
	}
	if time.Since(s.readAt) > trafficTTL {
		traffic, err := readTraffic(ctx, s.DB, s.Schema, defaultLimits)
		if err != nil {
			return handler.Out{}, err
		}
		s.traffic = traffic
		s.readAt = time.Now()
	}
	return handler.Out{Body: s.traffic}, nil
}

// GetMap returns the map of the whole mesh, or the part that the parameters select.
func (s *Handlers) GetMap(ctx context.Context, r handler.In[client.GetMapParams, handler.None]) (handler.Out, error) {
	snap := s.snapshots.Latest(ctx)
	if snap.Topics.Mesh == nil { // without the subscriptions, every type would look unhandled
		return handler.Out{}, problem.New(http.StatusServiceUnavailable, problem.CodeUnavailable, "the subscribers could not be read from NATS yet")
	}
	answers, err := s.Peers.CallAll(ctx, peers.Request{Path: "/traffic"})
	if err != nil {
		return handler.Out{}, err
	}
	t := snap.Tally(s.Failures)
	known := snap.HealthFacts(ctx, t)
	f := facts{snap: &snap, failures: t.ByType(), health: known.All(snap.Subscriptions), services: map[string]string{}}
	for i := range snap.Subscriptions {
		if sub := &snap.Subscriptions[i]; r.Params.ByService && sub.Durable != nil {
			f.services[sub.Name] = known.ServiceOf(sub)
		}
	}
	for _, a := range answers {
		f.outboxes = append(f.outboxes, trafficOf(a))
	}
	return handler.Out{Body: narrow(build(f), r.Params)}, nil
}

func trafficOf(a peers.Answer) outboxTraffic {
	o := outboxTraffic{OutboxAnswer: a.Summary()}
	if o.Answered && (a.Status != http.StatusOK || json.Unmarshal(a.Body, &o.Traffic) != nil) {
		o.Answered = false
		o.Reason = client.OutboxFailed
		o.Detail = "its answer cannot be read"
	}
	return o
}
