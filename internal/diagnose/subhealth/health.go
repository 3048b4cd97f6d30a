package subhealth

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"jetmesh/internal/natsx/hookstream"
	"jetmesh/internal/natsx/roster"
	"jetmesh/mesh"
	"jetmesh/outbox/topics"
	"jetmesh/webhook/endpoints"
)

// Health is the verdict on a subscription or a subscriber. Its fields are those of the admin API's SubscriptionHealth.
type Health struct {
	Exhausted int       `json:"exhausted"`
	Level     string    `json:"level"`
	OldestAt  time.Time `json:"oldestAt,omitzero"` // when the oldest waiting event reached NATS
	Retrying  int       `json:"retrying"`
	State     string    `json:"state"`
	Waiting   int       `json:"waiting"` // messages that are not acked yet
}

// The states. A subscription has the first that applies.
const (
	Removed    = "removed"
	Disabled   = "disabled"   // its webhook endpoint is
	Rebuilding = "rebuilding" // a rebuild has not ended the earlier run yet, or waits for an operator
	Paused     = "paused"
	NoProcess  = "no-process"
	Hung       = "hung"     // a handler has ignored its timeout
	Failing    = "failing"  // events are exhausted
	NoRelay    = "no-relay" // no outbox has an active relay, so nothing new arrives
	Blocked    = "blocked"  // it is ordered, and aggregates wait behind retrying events
	Retrying   = "retrying"
	Behind     = "behind"  // an event has waited for five minutes
	Unknown    = "unknown" // some facts could not be read
	Healthy    = "healthy"

	// Only a subscriber has these.
	Stopped    = "stopped" // an outbox cannot copy its events
	NoOwner    = "no-owner"
	CatchingUp = "catching-up"
)

// The levels.
const (
	OK        = "ok"
	Notice    = "notice"    // it may end by itself, or is intended
	Attention = "attention" // it needs a person
)

const (
	behindAfter = 5 * time.Minute  // how long an event may wait before its subscription counts as behind
	stuckAfter  = 30 * time.Minute // and before that needs a person
)

// Failures counts a subscription's failed events.
type Failures struct{ Retrying, Exhausted int }

// An Endpoint is the state of the webhook endpoint that a subscription feeds.
type Endpoint struct{ Disabled, GivenUp, Paused, Failing bool }

// Facts are what is known of a mesh, besides the state of each subscription. The maps' keys are subscriptions' names.
type Facts struct {
	Now        time.Time
	NoRelay    bool
	Incomplete bool
	Running    map[string]bool
	Hung       map[string]bool
	Failures   map[string]Failures
	Oldest     Oldest
	Endpoints  map[string]Endpoint
	Queued     map[string]int       // the events in webhook queues
	QueuedAt   map[string]time.Time // when the oldest event of a queue arrived; may lack recent ones
	Emptying   map[string]bool      // by consumer: a rebuild waits for an operator to empty the read model
}

// SetProcesses takes Running and Hung from the roster. Set Now first.
func (f *Facts) SetProcesses(processes []roster.Process) {
	f.Running = map[string]bool{}
	f.Hung = map[string]bool{}
	for i := range processes {
		p := &processes[i]
		for _, sub := range p.Subscriptions {
			f.Running[sub.Name] = true
		}
		for _, h := range p.Hung {
			f.Hung[h.Subscription] = f.Hung[h.Subscription] || f.Now.Sub(p.SeenAt) <= roster.HungReportTTL
		}
	}
}

// Of returns the health of a subscription.
func (f *Facts) Of(sub *mesh.SubscriptionState) Health {
	failures, d := f.Failures[sub.Name], sub.Durable
	h := Health{Retrying: failures.Retrying, Exhausted: failures.Exhausted, Waiting: f.Queued[sub.Name], OldestAt: f.QueuedAt[sub.Name]}
	if d != nil {
		h.Waiting = h.Waiting + int(d.Lag())
		h.OldestAt = cmp.Or(f.Oldest.of(d), h.OldestAt)
	}
	h.State, h.Level = f.state(sub, &h)
	if h.Exhausted > 0 && h.State != Removed {
		h.Level = Attention
	}
	return h
}

func (f *Facts) state(sub *mesh.SubscriptionState, h *Health) (state, level string) {
	d, endpoint := sub.Durable, f.Endpoints[sub.Name]
	switch {
	case d == nil && sub.Queue == nil:
		return Removed, OK
	case endpoint.Disabled:
		return Disabled, attentionIf(endpoint.GivenUp)
	case f.awaitsEmptying(sub):
		return Rebuilding, Attention
	case endpoint.Paused, d != nil && d.Paused, sub.Queue != nil && sub.Queue.PausedUntil.After(f.Now):
		return Paused, Notice
	case d != nil && d.Waiting == 0 && !f.Running[sub.Name] && f.knowsProcesses(sub.Name):
		return NoProcess, attentionIf(h.Waiting > 0)
	case f.Hung[sub.Name]:
		return Hung, Attention
	case h.Exhausted > 0:
		return Failing, Attention
	case f.NoRelay:
		return NoRelay, Notice // the relay needs the person, not each subscription
	case h.Retrying > 0 && d != nil && d.Ordered:
		return Blocked, Notice
	case h.Retrying > 0, endpoint.Failing:
		return Retrying, Notice
	case !h.OldestAt.IsZero() && f.Now.Sub(h.OldestAt) >= behindAfter:
		return Behind, attentionIf(f.Now.Sub(h.OldestAt) >= stuckAfter)
	case f.Incomplete:
		return Unknown, Notice
	}
	return Healthy, OK
}

// knowsProcesses reports whether a missing process means trouble. An endpoint that is not known may just be disabled.
func (f *Facts) knowsProcesses(name string) bool {
	_, known := f.Endpoints[name]
	return f.Running != nil && (known || !strings.HasPrefix(name, hookstream.QueuePrefix))
}

func (f *Facts) awaitsEmptying(sub *mesh.SubscriptionState) bool {
	for _, consumer := range sub.Consumers {
		if sub.Kind == mesh.KindOwner && f.Emptying[consumer] {
			return true
		}
	}
	return false
}

func attentionIf(needed bool) string {
	if needed {
		return Attention
	}
	return Notice
}

// All returns the health of each subscription, by name.
func (f *Facts) All(subs []mesh.SubscriptionState) map[string]Health {
	all := make(map[string]Health, len(subs))
	for i := range subs {
		if _, twice := all[subs[i].Name]; !twice || subs[i].Durable != nil {
			all[subs[i].Name] = f.Of(&subs[i])
		}
	}
	return all
}

// OfSubscriber returns the health of a subscriber: that of its subscription, unless its events are not copied.
func OfSubscriber(s *topics.Subscriber, t *topics.Topic, outboxes []topics.Outbox, subscriptions map[string]Health) Health {
	h, known := subscriptions[s.Subscription]
	switch {
	case s.Subscription == "":
		h.State = Healthy
		h.Level = OK
	case !known:
		h.State = Unknown
		h.Level = Notice
	}
	lacksRelay := func(log topics.Log) bool {
		return slices.ContainsFunc(outboxes, func(o topics.Outbox) bool { return o.Stale && o.Source == log.Source })
	}
	switch {
	case s.Stopped == topics.StoppedExhausted || s.Stopped == topics.StoppedFailing:
		h.State = Stopped
		h.Level = Attention
	case s.AwaitsEmptying:
		h.State = Rebuilding
		h.Level = Attention
	case s.Stopped == topics.StoppedRebuilding && h.State != NoRelay:
		h.State = Rebuilding
		h.Level = attentionIf(h.Level == Attention)
	case s.Subscription == "" && s.Consumer != endpoints.TopicsConsumer: // endpoints are taps
		h.State = NoOwner
		h.Level = Notice
	case h.State == Healthy && slices.ContainsFunc(t.Logs, lacksRelay):
		h.State = NoRelay
		h.Level = Notice
	case h.State == Healthy && s.Stopped == topics.StoppedUnsettled:
		h.State = Behind
		h.Level = Notice
	case h.State == Healthy && s.Lag > 0:
		h.State = CatchingUp
	}
	return h
}
