package hookqueue

import (
	"context"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"jetmesh/mesh"
)

var (
	waitingDesc = prometheus.NewDesc("jetmesh_webhook_queue_waiting_events",
		"Events that wait for an endpoint, in its queue and beyond a full one. Absent for an empty queue. Queues after the 200 largest share the label (other).",
		[]string{"subscription"}, nil)
	ageDesc = prometheus.NewDesc("jetmesh_webhook_queue_oldest_age_seconds",
		"How long the oldest of those events has waited, in seconds.", []string{"subscription"}, nil)
)

// Scrapes query NATS at most once per collectInterval, and wait at most collectTimeout.
const collectInterval, collectTimeout = 15 * time.Second, 3 * time.Second

// A Collector exports the backlogs of all queues. It reads them from NATS, so it also reports a queue that no process
// delivers.
type Collector struct {
	Mesh *mesh.Mesh

	mu       sync.Mutex
	readAt   time.Time
	backlogs []Backlog
}

// Describe implements [prometheus.Collector].
func (c *Collector) Describe(to chan<- *prometheus.Desc) {
	to <- waitingDesc
	to <- ageDesc
}

// Collect implements [prometheus.Collector]. It exports nothing while the queues cannot be read.
func (c *Collector) Collect(to chan<- prometheus.Metric) {
	export := func(b Backlog) {
		to <- prometheus.MustNewConstMetric(waitingDesc, prometheus.GaugeValue, float64(b.Events()), b.Queue)
		if !b.Oldest.IsZero() {
			to <- prometheus.MustNewConstMetric(ageDesc, prometheus.GaugeValue, max(c.Mesh.Now().Sub(b.Oldest).Seconds(), 0), b.Queue)
		}
	}
	backlogs := c.read()
	for _, b := range backlogs[:min(len(backlogs), MaxAgeLookups)] {
		export(b)
	}
	if len(backlogs) <= MaxAgeLookups {
		return
	}
	other := Backlog{Queue: "(other)"}
	for _, b := range backlogs[MaxAgeLookups:] {
		other.Queued += b.Events()
		if !b.Oldest.IsZero() {
			other.Oldest = earlierTime(other.Oldest, b.Oldest)
		}
	}
	export(other)
}

func (c *Collector) read() []Backlog {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.Mesh.Conn().IsConnected() {
		return nil
	}
	if time.Since(c.readAt) < collectInterval {
		return c.backlogs
	}
	ctx, cancel := context.WithTimeout(context.Background(), collectTimeout)
	defer cancel()
	var err error
	if c.backlogs, err = Of(c.Mesh).Backlogs(ctx); err != nil {
		c.Mesh.Logger().Debug().Err(err).Msg("cannot read the webhook queues for metrics")
	}
	c.readAt = time.Now()
	return c.backlogs
}
