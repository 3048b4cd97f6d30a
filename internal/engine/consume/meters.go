package consume

import (
	"cmp"
	"maps"
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"jetmesh/mesh"
)

// An attemptKind is a value of the metric label "outcome". Dashboards and alerts depend on their names.
type attemptKind int

const (
	noAttempt        attemptKind = iota // the handler has not run
	attemptSucceeded                    // the handler returned nil
	attemptFailed                       // another attempt follows
	attemptDead                         // the event is exhausted: a dead letter
	attemptUncounted                    // cancelled at shutdown, or another delivery of the event finished first
)

var attemptOutcomes = [...]string{"succeeded", "failed", "dead", "uncounted"}

// noHandlerLabel is the event_type label of events that have no registered handler. It cannot clash with a real event
// type, because types contain no parentheses.
const noHandlerLabel = "(none)"

// allTypesLabel is the event_type label of a subscription that has too many event types to give each its own series.
const allTypesLabel = "(all)"

// meters holds a mesh's metrics. Counters are looked up when a subscription starts, not for each event. Labels come
// from registered handlers, never from events.
type meters struct {
	duration                       *prometheus.HistogramVec
	outcomes                       *prometheus.CounterVec
	deliveries, redeliveries, dead *prometheus.CounterVec
	overtime                       *prometheus.CounterVec
	batchSplits                    *prometheus.CounterVec
	batchSize                      *prometheus.HistogramVec

	folded map[string]bool // subscriptions whose event types share the label "(all)"
}

func newMeters() meters {
	counter := func(name, help string, labels ...string) *prometheus.CounterVec {
		return prometheus.NewCounterVec(prometheus.CounterOpts{Name: name, Help: help}, labels)
	}
	return meters{
		duration: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: "jetmesh_handler_duration_seconds",
			Help: "Handler duration in seconds, for successes and failures.",
			// Buckets range from one fast query to the default timeout of 10 minutes.
			Buckets: []float64{.001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10, 30, 60, 300, 600},
		}, []string{"subscription", "event_type"}),
		outcomes: counter("jetmesh_handler_outcomes_total",
			"Attempts by result: succeeded, failed (will be retried), dead (exhausted), uncounted (cancelled at shutdown, or another delivery finished first).",
			"subscription", "event_type", "outcome"),
		deliveries:   counter("jetmesh_deliveries_total", "Messages received for handling.", "subscription"),
		redeliveries: counter("jetmesh_redeliveries_total", "Repeated deliveries of a message: retries, and redeliveries after a crash.", "subscription"),
		dead:         counter("jetmesh_dead_letters_total", "Dead letters stored by this process.", "subscription"),
		overtime:     counter("jetmesh_overtime_failures_total", "Failures that would have exhausted their event without the subscription's RetryFor, and failures of OnExhausted.", "subscription"),
		batchSplits:  counter("jetmesh_handler_batch_splits_total", "Batches that failed or were rolled back, and whose events ran again in two halves.", "subscription"),
		batchSize: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name:    "jetmesh_handler_batch_size",
			Help:    "Events in each call of a handler that takes batches.",
			Buckets: []float64{1, 2, 5, 10, 25, 50, 100, 250, 1000},
		}, []string{"subscription"}),
	}
}

func (m *meters) all() []prometheus.Collector {
	return []prometheus.Collector{m.duration, m.outcomes, m.deliveries, m.redeliveries, m.dead, m.overtime, m.batchSize, m.batchSplits}
}

// foldEventTypes bounds the number of series. Starting with the subscription that has the most event types, it merges
// each subscription's types into one label, until at most maxTypes types have a label of their own. The choice depends
// only on the registered handlers, so all processes of a service export the same series.
func (m *meters) foldEventTypes(subs []*Subscription, maxTypes int) {
	types, total := map[string]int{}, 0
	for _, sub := range subs {
		distinct := map[string]bool{}
		for r := range sub.Routes {
			distinct[r.EventType] = true
		}
		types[sub.Name] = len(distinct)
		total += len(distinct)
	}
	largestFirst := func(a, b string) int { return cmp.Or(types[b]-types[a], cmp.Compare(a, b)) }
	m.folded = map[string]bool{}
	for _, name := range slices.SortedFunc(maps.Keys(types), largestFirst) {
		if total <= maxTypes || types[name] == 1 {
			return
		}
		m.folded[name] = true
		total -= types[name]
	}
}

// subscriptionMeters holds the metrics of one subscription.
type subscriptionMeters struct {
	routes                         map[Route]*routeMeters
	other                          *routeMeters // for events without a registered handler
	deliveries, redeliveries, dead prometheus.Counter
	overtime                       prometheus.Counter // nil without RetryFor and OnExhausted
}

type routeMeters struct {
	duration prometheus.Observer // handler run time; nil for events without a handler
	outcomes [len(attemptOutcomes)]prometheus.Counter
}

func (m *meters) forSubscription(sub *Subscription) subscriptionMeters {
	s := subscriptionMeters{
		routes:     map[Route]*routeMeters{},
		other:      m.route(sub.Name, noHandlerLabel),
		deliveries: m.deliveries.WithLabelValues(sub.Name), redeliveries: m.redeliveries.WithLabelValues(sub.Name), dead: m.dead.WithLabelValues(sub.Name),
	}
	if sub.RetryFor > 0 || sub.OnExhausted != nil {
		s.overtime = m.overtime.WithLabelValues(sub.Name)
	}
	for r := range sub.Routes {
		label := r.EventType
		if m.folded[sub.Name] {
			label = allTypesLabel
		}
		rm := m.route(sub.Name, label)
		rm.duration = m.duration.WithLabelValues(sub.Name, label)
		s.routes[r] = rm
	}
	return s
}

func (m *meters) route(subscription, eventType string) *routeMeters {
	rm := new(routeMeters)
	for i, outcome := range attemptOutcomes {
		rm.outcomes[i] = m.outcomes.WithLabelValues(subscription, eventType, outcome)
	}
	return rm
}

// delivery counts a message's nth delivery.
func (s *subscriptionMeters) delivery(n uint64) {
	s.deliveries.Inc()
	if n > 1 {
		s.redeliveries.Inc()
	}
}

// route returns the meters for an event. It matches routes in the same way as [Subscription.Handler].
func (s *subscriptionMeters) route(e *mesh.Event) *routeMeters {
	if rm, ok := s.routes[Route{e.Consumer, e.Type}]; ok {
		return rm
	}
	if rm, ok := s.routes[Route{e.Consumer, mesh.AnyType}]; ok {
		return rm
	}
	return s.other
}
