package consume

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/obs/measure"
	"jetmesh/internal/obs/version"
)

// A scrape queries the server at most once per sampleInterval, and waits at most sampleTimeout. If the server does not
// respond, the scrape omits those metrics.
const (
	sampleInterval = 5 * time.Second
	sampleTimeout  = 2 * time.Second
	// Dead letters are counted less often: they seldom change, and the server has to count them subject by subject.
	deadSampleInterval = 30 * time.Second
	deadSampleTimeout  = time.Second
	// A handler's NATS user may be allowed to count dead letters but not to read them. Such a read just times out.
	deniedRetryInterval = 5 * time.Minute
)

func newMetricDesc(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc(name, help, labels, nil)
}

var (
	buildDesc = newMetricDesc("jetmesh_build_info", "Always 1. The labels give the jetmesh version of this process.", version.LabelNames...)
	upDesc    = newMetricDesc("jetmesh_mesh_up",
		"1 if the latest NATS query for the subscriptions' durables succeeded (at most 5 seconds ago). If 0, the metrics read from NATS are missing.")
	runningDesc = newMetricDesc("jetmesh_handlers_running",
		"Running handlers, including those that were abandoned at their timeout and have not returned.", "subscription")
	slotsDesc   = newMetricDesc("jetmesh_handler_slots", "Handlers that may run at once in this process: the subscription's Concurrency.", "subscription")
	lagDesc     = newMetricDesc("jetmesh_subscription_pending_messages", "Events not yet delivered to any process of the subscription: in the stream, or waiting for their tenant's turn.", "subscription")
	ackDesc     = newMetricDesc("jetmesh_subscription_ack_pending_messages", "Delivered but unacked messages: being handled, or waiting for a retry.", "subscription")
	depthDesc   = newMetricDesc("jetmesh_dead_letter_depth", "Dead letters of the subscription that are stored.", "subscription")
	deadAgeDesc = newMetricDesc("jetmesh_dead_letter_oldest_age_seconds", "Age of the subscription's oldest dead letter, in seconds; 0 if there is none.", "subscription")
	serverDescs = []*prometheus.Desc{buildDesc, upDesc, runningDesc, slotsDesc, lagDesc, ackDesc, depthDesc, deadAgeDesc}
)

// NewCollector exports the metrics of a process's pools, see engine.CollectorOf.
func NewCollector(pools func() []*Pool) prometheus.Collector { return &collector{pools: pools} }

type collector struct {
	pools func() []*Pool

	mu     sync.Mutex // concurrent scrapes share one query
	sample durablesSample
	dead   deadLetterSample
}

// A durablesSample is the server's report on the durables; it is valid if err is nil.
type durablesSample struct {
	at       time.Time
	durables []meshtype.Durable
	err      error
}

func (c *collector) Describe(ch chan<- *prometheus.Desc) {
	meters := newMeters()
	for _, v := range meters.all() {
		v.Describe(ch)
	}
	for _, d := range serverDescs {
		ch <- d
	}
}

func (c *collector) Collect(ch chan<- prometheus.Metric) {
	gauge := func(d *prometheus.Desc, value float64, labels ...string) {
		ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, value, labels...)
	}
	gauge(buildDesc, 1, version.Read().Labels()...)
	pools := c.pools()
	if len(pools) == 0 {
		return
	}
	pool := pools[0]
	var runners []*runner
	for _, one := range pools {
		for _, v := range one.meters.all() {
			v.Collect(ch)
		}
		one.mu.Lock()
		runners = append(runners, one.runners...)
		one.mu.Unlock()
	}
	for _, r := range runners {
		gauge(runningDesc, float64(r.runningHandlers()), r.sub.Name)
		gauge(slotsDesc, float64(r.sub.calls()), r.sub.Name)
	}
	s, dead := c.sampleServer(pool, runners)
	gauge(upDesc, measure.OneIf(s.err == nil))
	if s.err != nil {
		return
	}
	own := make(map[string]*runner, len(runners))
	for _, r := range runners {
		own[r.durableName()] = r
	}
	for _, d := range s.durables {
		if own[d.Name] != nil {
			gauge(lagDesc, float64(d.Undelivered()), d.Subscription)
			gauge(ackDesc, float64(d.AckPending), d.Subscription)
		}
	}
	for subscription, d := range dead {
		gauge(depthDesc, float64(d.depth), subscription)
		switch {
		case d.depth == 0:
			gauge(deadAgeDesc, 0, subscription)
		case !d.oldest.IsZero():
			gauge(deadAgeDesc, max(pool.bus.Now().Sub(d.oldest).Seconds(), 0), subscription)
		}
	}
}

func (r *runner) runningHandlers() int {
	if r.gatherer != nil {
		return r.gatherer.Running()
	}
	r.slots.mu.Lock()
	defer r.slots.mu.Unlock()
	return r.slots.busy + r.slots.abandoned
}

// sampleServer returns the state of durables and dead letters. It queries the server only if its cached sample is
// stale.
func (c *collector) sampleServer(pool *Pool, runners []*runner) (durablesSample, map[string]deadLetterStats) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	if now.Sub(c.sample.at) >= sampleInterval {
		ctx, cancel := context.WithTimeout(context.Background(), sampleTimeout)
		c.sample.durables, c.sample.err = pool.sampleDurables(ctx)
		cancel()
		c.sample.at = time.Now()
	}
	if c.sample.err == nil && !now.Before(c.dead.next) {
		c.dead.next = now.Add(deadSampleInterval)
		ctx, cancel := context.WithTimeout(context.Background(), deadSampleTimeout)
		defer cancel()
		if err := c.sampleDeadLetters(ctx, pool, runners, now); err != nil && pool.bus.Conn.IsConnected() {
			pool.bus.Log.Warn().Err(err).Msg("cannot read dead letters for metrics: check the NATS user's permissions")
		}
	}
	return c.sample, c.dead.bySubscription
}

func (pool *Pool) sampleDurables(ctx context.Context) ([]meshtype.Durable, error) {
	if !pool.bus.Conn.IsConnected() {
		return nil, errors.New("mesh: not connected")
	}
	list, err := pool.registry.Durables(ctx)
	if errors.As(err, new(*meshtype.UnansweredError)) {
		err = nil // omit the durables that have no leader
	}
	return list, err
}
