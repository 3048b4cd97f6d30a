package webhook

import (
	"errors"
	"strings"
	"sync"

	"github.com/prometheus/client_golang/prometheus"
)

// Metrics is a [prometheus.Collector] for the endpoints of all subscriptions that share it. Register it once. Series
// are labelled by subscription and endpoint key, never by values from events, and are removed when their subscription
// ends. A scrape queries no server.
type Metrics struct {
	attempts, postponed       *prometheus.CounterVec
	seconds                   *prometheus.HistogramVec
	disabled, failing, paused *prometheus.GaugeVec

	*queueLabels // a pointer, so that Metrics stays comparable
}

type queueLabels struct {
	mu       sync.Mutex
	labelled map[string]bool // the queues that have counters of their own
}

// NewMetrics returns Metrics for use in [Config] and [TapConfig].
func NewMetrics() *Metrics {
	labels := []string{"subscription", "endpoint"}
	return &Metrics{
		attempts: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "jetmesh_webhook_attempts_total",
			Help: "Requests to endpoints by result: succeeded, status (a failure status), gone (410), timeout, network, refused, uncounted (cancelled at shutdown).",
		}, append(labels, "outcome")),
		postponed: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "jetmesh_webhook_postponed_total",
			Help: "Times an event was postponed without a request, by endpoint state: disabled, unavailable, busy.",
		}, append(labels, "reason")),
		seconds: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: "jetmesh_webhook_attempt_seconds", Help: "Time from the start of a request to the end of its response, in seconds.",
			Buckets: []float64{.005, .025, .1, .25, .5, 1, 2.5, 5, 10, 30, 60, 300},
		}, labels),
		disabled: prometheus.NewGaugeVec(prometheus.GaugeOpts{
			Name: "jetmesh_webhook_endpoint_disabled", Help: "1 if the endpoint is disabled and its events wait, as this process knows; 0 if not.",
		}, labels),
		failing: prometheus.NewGaugeVec(prometheus.GaugeOpts{
			Name: "jetmesh_webhook_endpoint_failing", Help: "1 while every request to the endpoint fails; absent otherwise.",
		}, labels),
		paused: prometheus.NewGaugeVec(prometheus.GaugeOpts{
			Name: "jetmesh_webhook_endpoint_paused_until_seconds", Help: "Unix time of the end of the latest pause that the endpoint asked for by Retry-After.",
		}, labels),
		queueLabels: &queueLabels{labelled: map[string]bool{}},
	}
}

func (m *Metrics) all() []*prometheus.MetricVec {
	return []*prometheus.MetricVec{m.attempts.MetricVec, m.postponed.MetricVec, m.seconds.MetricVec, m.disabled.MetricVec, m.failing.MetricVec, m.paused.MetricVec}
}

// Describe implements [prometheus.Collector].
func (m *Metrics) Describe(to chan<- *prometheus.Desc) {
	for _, v := range m.all() {
		v.Describe(to)
	}
}

// Collect implements [prometheus.Collector].
func (m *Metrics) Collect(to chan<- prometheus.Metric) {
	for _, v := range m.all() {
		v.Collect(to)
	}
}

// SetDisabled reports the endpoint of a [Tap] as disabled, for callers that stop the tap while it is disabled. Passing
// false removes all of the tap's series.
func (m *Metrics) SetDisabled(tap string, disabled bool) {
	if !disabled {
		m.forget(tap)
		return
	}
	meters{Metrics: m, subscription: tap, endpoint: defaultKey}.setState(State{Disabled: true})
}

// SetState exports the state of a [Sender]'s endpoint. The Sender cannot do so itself, because it exists only while it
// has events to send. A healthy endpoint has no state series.
func (m *Metrics) SetState(queue string, st State) {
	meters{Metrics: m, subscription: queue, endpoint: defaultKey}.setState(st)
	if !st.Disabled {
		m.disabled.DeleteLabelValues(queue, defaultKey)
	}
}

// The first maxLabelledQueues queues that send an event get their own label, at about 25 series each. All later queues
// share the label otherQueues.
const maxLabelledQueues, otherQueues = 200, "(other)"

func (m *Metrics) labelOf(queue string) string {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.labelled[queue] && len(m.labelled) >= maxLabelledQueues {
		return otherQueues
	}
	m.labelled[queue] = true
	return queue
}

// forget drops the metrics of a subscription that has ended.
func (m *Metrics) forget(subscription string) {
	m.mu.Lock()
	delete(m.labelled, subscription)
	m.mu.Unlock()
	for _, v := range m.all() {
		v.DeletePartialMatch(prometheus.Labels{"subscription": subscription})
	}
}

// meters records the metrics of one endpoint.
type meters struct {
	*Metrics
	subscription, endpoint string
	disabledInConfig       bool // Endpoint.Enabled is false
	stateless              bool // the state gauges are set by [Metrics.SetState] instead
}

// adHocLabel is the endpoint label for all hosts that events name in webhook.endpoint. It cannot clash with an
// endpoint's key, which has no parentheses.
const adHocLabel = "(event)"

// initCounters creates all of the endpoint's counters at 0.
func (m meters) initCounters() {
	for _, outcome := range []string{"succeeded", "status", "gone", "timeout", "network", "refused", "uncounted"} {
		m.attempts.WithLabelValues(m.subscription, m.endpoint, outcome)
	}
	for _, reason := range []string{"disabled", "unavailable", "busy"} {
		m.postponed.WithLabelValues(m.subscription, m.endpoint, reason)
	}
}

func (m meters) countAttempt(a *Attempt, err error) {
	outcome := "succeeded"
	switch {
	case errors.Is(err, errCanceledLocally):
		outcome = "uncounted"
	case a.Err != nil:
		outcome = codeOf(a.Err)
	}
	m.attempts.WithLabelValues(m.subscription, m.endpoint, outcome).Inc()
	m.seconds.WithLabelValues(m.subscription, m.endpoint).Observe(a.Duration.Seconds())
}

func (m meters) countPostponed(err error) {
	if reason := codeOf(err); reason != "" { // no code means that the handler was cancelled
		m.postponed.WithLabelValues(m.subscription, m.endpoint, reason).Inc()
	}
}

func (m meters) setState(st State) {
	if m.stateless {
		return
	}
	for gauge, value := range map[*prometheus.GaugeVec]int64{m.failing: min(st.FailingSince.Unix(), 1), m.paused: st.PausedUntil.Unix()} {
		if value > 0 {
			gauge.WithLabelValues(m.subscription, m.endpoint).Set(float64(value))
		} else { // the endpoint is not failing, or not paused: remove that series
			gauge.DeleteLabelValues(m.subscription, m.endpoint)
		}
	}
	value := 0.0
	if st.Disabled || m.disabledInConfig {
		value = 1
	}
	m.disabled.WithLabelValues(m.subscription, m.endpoint).Set(value)
}

// codeOf returns the code of an attemptError without the "webhook_" prefix, or "" for other errors.
func codeOf(err error) string {
	a := (*attemptError)(nil)
	if !errors.As(err, &a) {
		return ""
	}
	return strings.TrimPrefix(a.code, "webhook_")
}
