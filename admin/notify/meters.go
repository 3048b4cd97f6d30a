package notify

import "github.com/prometheus/client_golang/prometheus"

// Outcomes of a notification, as metric labels.
const (
	outcomeSent      = "sent"
	outcomeRetried   = "retried"   // an attempt failed, and a retry follows
	outcomeOverdue   = "overdue"   // the message is still not sent after some minutes
	outcomeFailed    = "failed"    // failed permanently
	outcomeDropped   = "dropped"   // the queue was full, or the rule was disabled or removed
	outcomeDuplicate = "duplicate" // the failure was already reported
)

// meters are the notifier's metrics. Dashboards depend on their names.
type meters struct {
	total   *prometheus.CounterVec
	seconds *prometheus.HistogramVec
	waiting prometheus.GaugeFunc
}

func newMeters(waits func() int) *meters {
	m := &meters{
		total: prometheus.NewCounterVec(prometheus.CounterOpts{Name: "jetmesh_notifications_total",
			Help: "Notifications by sink and outcome."}, []string{"sink", "outcome"}),
		seconds: prometheus.NewHistogramVec(prometheus.HistogramOpts{Name: "jetmesh_notification_send_seconds",
			Help: "Time of an attempt to send a notification.", Buckets: []float64{.005, .025, .1, .25, .5, 1, 2.5, 5, 10, 30}}, []string{"sink"}),
		waiting: prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: "jetmesh_notifications_waiting",
			Help: "Notifications that are not sent yet, of all notifiers."}, func() float64 { return float64(waits()) }),
	}
	for _, kind := range []string{KindSubject, KindWebhook, KindEmail} {
		for _, outcome := range []string{outcomeSent, outcomeRetried, outcomeOverdue, outcomeFailed, outcomeDropped, outcomeDuplicate} {
			m.total.WithLabelValues(kind, outcome)
		}
	}
	return m
}

func (m *meters) count(sink, outcome string) { m.total.WithLabelValues(sink, outcome).Inc() }

// Describe implements [prometheus.Collector].
func (m *meters) Describe(to chan<- *prometheus.Desc) {
	m.total.Describe(to)
	m.seconds.Describe(to)
	m.waiting.Describe(to)
}

// Collect implements [prometheus.Collector].
func (m *meters) Collect(to chan<- prometheus.Metric) {
	m.total.Collect(to)
	m.seconds.Collect(to)
	m.waiting.Collect(to)
}
