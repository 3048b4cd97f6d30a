package subhealth

import (
	"slices"

	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/operator/topics"
	"jetmesh/internal/webhooks/endpoints"
)

// A Listener is a webhook endpoint that takes published events.
type Listener struct {
	Endpoint
	Name         string // empty if the reader may not see endpoints
	Subscription string
	EventTypes   []string
}

// Subscribers gives the verdicts on the subscribers of topics.
type Subscribers struct {
	subscriptions map[string]Health
	listeners     map[string]Health // by event type: the sum over its listeners
}

// Subscribers prepares the verdicts. All listeners share one subscriber, which their router owns.
func (f *Facts) Subscribers(subs []meshtype.SubscriptionState, listeners []Listener) Subscribers {
	all := Subscribers{subscriptions: f.All(subs), listeners: map[string]Health{}}
	for i := range listeners {
		l := &listeners[i]
		h := l.Health(f.Of(f.Queues.Subscription(l.Subscription)), f.Now)
		for j := range h.Conditions {
			l.attribute(&h.Conditions[j])
		}
		for _, eventType := range l.EventTypes {
			all.listeners[eventType] = all.listeners[eventType].plus(h)
		}
	}
	return all
}

// Of returns the health of a topic's subscriber, and the number of its messages in NATS.
func (all Subscribers) Of(s topics.Subscriber, t *topics.Topic, outboxes []topics.Outbox) (_ Health, waiting int64) {
	if s.Consumer != endpoints.TopicsConsumer {
		return OfSubscriber(&s, t, outboxes, all.subscriptions), s.Waiting
	}
	sum := all.listeners[t.Type]
	sum.Conditions = slices.Clip(sum.Conditions)
	sum.Waiting += int(s.Waiting)
	for _, c := range all.subscriptions[s.Subscription].Conditions { // the router's
		if _, said := sum.Find(c.State); !said {
			sum.Conditions = append(sum.Conditions, c)
		}
	}
	s.Subscription = s.Consumer // the listeners stand in for the router, which may not exist yet
	return OfSubscriber(&s, t, outboxes, map[string]Health{s.Subscription: sum}), int64(sum.Waiting)
}

// attribute words the listener's condition as one of the subscriber.
func (l *Listener) attribute(c *Condition) {
	if l.Name != "" {
		c.Evidence = "sends to the endpoint " + l.Name + ", which " + c.Evidence
		return
	}
	c.Evidence = "sends to an endpoint in the state " + c.State
	c.Remedy = ""
}

// plus adds up counts and conditions. It leaves the verdict to [OfSubscriber].
func (h Health) plus(other Health) Health {
	h.Waiting += other.Waiting
	h.Retrying += other.Retrying
	h.Exhausted += other.Exhausted
	h.Conditions = append(h.Conditions, other.Conditions...)
	if !other.OldestAt.IsZero() && (h.OldestAt.IsZero() || other.OldestAt.Before(h.OldestAt)) {
		h.OldestAt = other.OldestAt
	}
	return h
}
