package subhealth

import (
	"cmp"
	"slices"
	"time"

	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/operator"
	"jetmesh/internal/operator/topics"
)

// Health is the verdict on a subscription or a subscriber. Its JSON is that of the admin API's SubscriptionHealth.
type Health struct {
	Conditions []Condition `json:"conditions,omitempty"` // the worst first, and a cause before its consequences
	Exhausted  int         `json:"exhausted"`
	Level      string      `json:"level"`
	OldestAt   time.Time   `json:"oldestAt,omitzero"` // when the oldest waiting event reached NATS
	Retrying   int         `json:"retrying"`
	State      string      `json:"state"`
	Waiting    int         `json:"waiting"` // messages that are not acked yet
}

// A Condition is one thing that is wrong with a subscription.
type Condition struct {
	Evidence string    `json:"evidence"` // follows the subscription's name, as in "is behind: 398 events waiting"
	Level    string    `json:"level"`
	Remedy   string    `json:"remedy,omitempty"`
	Since    time.Time `json:"since,omitzero"`
	State    string    `json:"state"`

	Outage    bool           `json:"-"` // events wait, and none can be handled
	Unhandled bool           `json:"-"` // events wait for a handler of their type
	Overtime  bool           `json:"-"` // events have failed for so long that a person is needed, although RetryFor keeps them going
	InTime    bool           `json:"-"` // runs are long, but within their Timeout, so `doctor --strict` passes
	TimedOut  bool           `json:"-"` // runs end by their Timeout
	Endpoint  string         `json:"-"` // the id of the webhook endpoint whose state this is
	Service   string         `json:"-"` // the stopped service that this condition follows from; see [StoppedServices]
	Facts     map[string]any `json:"-"` // for doctor's JSON

	Head         *operator.HeldAggregate `json:"-"` // the aggregate whose events have waited too long behind one
	MissingTypes []string                `json:"-"` // of Unhandled: the types, if processes report them
}

// The states. Causes come before their consequences.
const (
	Removed        = "removed"
	Disabled       = "disabled"        // its webhook endpoint is
	Rebuilding     = "rebuilding"      // a rebuild has not ended the earlier run yet, fails, or waits for an operator
	Stopped        = "stopped"         // an outbox cannot copy its published events
	Altered        = "altered"         // another program has changed its durable's filter
	Divided        = "divided"         // its processes use different databases: some wait, or all share its events
	Restored       = "restored"        // its database has lost the effects of events
	Paused         = "paused"          // by an operator, or by its endpoint's Retry-After
	NoProcess      = "no-process"      // no process runs it
	ProcessFailing = "process-failing" // a process runs it, and reports an error that does not end
	Crashing       = "crashing"        // its processes keep dying soon after they start
	Starved        = "starved"         // transactional handlers get no database connection
	Hung           = "hung"            // a handler has ignored its timeout
	Stalled        = "stalled"         // for 90 s no waiting event has been finished, and no handler is at work; or one process stands still
	Failing        = "failing"         // events are exhausted
	Missed         = "missed"          // its webhook endpoint was not sent some events
	NoRelay        = "no-relay"        // no outbox has an active relay, so nothing new arrives
	Blocked        = "blocked"         // it is ordered, and aggregates wait behind failed or postponed events
	Retrying       = "retrying"
	Behind         = "behind"  // an event that is not retrying has waited for five minutes
	Unknown        = "unknown" // some facts could not be read
	Healthy        = "healthy"

	// Only a subscriber has these.
	NoOwner    = "no-owner"
	CatchingUp = "catching-up"
)

// The levels.
const (
	OK        = "ok"
	Notice    = "notice"    // it may end by itself, or is intended
	Attention = "attention" // it needs a person
)

func rank(level string) int { return slices.Index([]string{OK, Notice, Attention}, level) }

func attentionIf(needed bool) string {
	if needed {
		return Attention
	}
	return Notice
}

// with returns the health with more conditions, which come before the others of their level.
func (h Health) with(conditions ...Condition) Health {
	h.Conditions = slices.Concat(conditions, h.Conditions)
	slices.SortStableFunc(h.Conditions, func(a, b Condition) int { return cmp.Compare(rank(b.Level), rank(a.Level)) })
	h.State = Healthy
	h.Level = OK
	if len(h.Conditions) > 0 {
		h.State = h.Conditions[0].State
		h.Level = h.Conditions[0].Level
	}
	return h
}

// Find returns the worst condition that has one of the states.
func (h *Health) Find(states ...string) (_ Condition, found bool) {
	for _, c := range h.Conditions {
		if slices.Contains(states, c.State) {
			return c, true
		}
	}
	return Condition{}, false
}

// Of returns the health of a subscription.
func (f *Facts) Of(sub *meshtype.SubscriptionState) Health {
	s := f.subject(sub)
	h := Health{Retrying: s.failures.Retrying, Exhausted: s.failures.Exhausted, Waiting: s.waiting, OldestAt: s.ages.oldest}
	if !sub.Exists() {
		h.State = Removed
		h.Level = OK
		return h
	}
	return h.with(s.conditions()...)
}

// OfUnlisted returns the health of a subscription that is too new for the facts, or that NATS has failed to list.
func (f *Facts) OfUnlisted(name string) Health {
	s := &subject{Facts: f, sub: &meshtype.SubscriptionState{Name: name}, failures: f.Failures[name]}
	s.exhaustion()
	s.retries()
	s.doubt()
	return Health{Retrying: s.failures.Retrying, Exhausted: s.failures.Exhausted}.with(s.found...)
}

// All returns the health of each subscription, by name.
func (f *Facts) All(subs []meshtype.SubscriptionState) map[string]Health {
	all := make(map[string]Health, len(subs))
	for i := range subs {
		if _, twice := all[subs[i].Name]; !twice || subs[i].Durable != nil {
			all[subs[i].Name] = f.Of(&subs[i])
		}
	}
	return all
}

// OfSubscriber returns the health of a subscriber: the conditions of its subscription, and those of copying its events.
func OfSubscriber(s *topics.Subscriber, t *topics.Topic, outboxes []topics.Outbox, subscriptions map[string]Health) Health {
	h, known := subscriptions[s.Subscription]
	_, noRelay := h.Find(NoRelay)
	lacksRelay := func(log topics.Log) bool {
		return slices.ContainsFunc(outboxes, func(o topics.Outbox) bool { return o.Stale && o.Source == log.Source })
	}
	var causes, consequences []Condition
	add := func(to *[]Condition, holds bool, state, level, evidence string) {
		if _, has := h.Find(state); holds && !has {
			*to = append(*to, Condition{State: state, Level: level, Evidence: evidence, Remedy: "`jetmesh doctor` has the details"})
		}
	}
	add(&causes, s.Stopped == topics.StoppedExhausted || s.Stopped == topics.StoppedFailing, Stopped, Attention, "gets no copies of published events")
	add(&causes, s.AwaitsEmptying, Rebuilding, Attention, "waits for its read model to be emptied")
	add(&causes, s.Stopped == topics.StoppedRebuilding && !noRelay, Rebuilding, Notice, "waits for its earlier run to end")
	add(&causes, s.Subscription == "", NoOwner, Notice, "has no handler")
	add(&consequences, slices.ContainsFunc(t.Logs, lacksRelay), NoRelay, Notice, "gets nothing from an outbox without a relay")
	add(&consequences, s.Stopped == topics.StoppedUnsettled, Behind, Notice, "gets more copies once it has handled the earlier ones")
	add(&consequences, s.Subscription != "" && !known, Unknown, Notice, "could not be read from NATS")
	if h.State == Removed && len(causes) == 0 {
		return h
	}
	h.Conditions = slices.Concat(h.Conditions, consequences)
	h = h.with(causes...)
	if h.State == Healthy && s.Lag > 0 {
		h.State = CatchingUp
	}
	return h
}
