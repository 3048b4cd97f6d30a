package relay

import (
	"context"
	"errors"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats.go/jetstream"
	"github.com/prometheus/client_golang/prometheus"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/webhooks/hookstream"
)

// A scrape fetches the streams' state at most once per streamsInterval, and waits at most streamsTimeout.
const (
	streamsInterval = 15 * time.Second
	streamsTimeout  = 2 * time.Second
)

// A meshCollector exports the active relay's view of the mesh. It covers subscriptions
// without a running process, which export no metrics themselves.
type meshCollector struct {
	relay                                  *Relay
	pending, ackPending, idle, dead        *prometheus.Desc
	streamMessages, streamBytes, fillRatio *prometheus.Desc

	mu      sync.Mutex // concurrent scrapes share one fetch
	at      time.Time
	streams []*jetstream.StreamInfo
	letters map[string]uint64 // dead letters per subscription; nil if the lookup failed
}

func (r *Relay) meshCollector() *meshCollector {
	desc := r.NewDesc
	return &meshCollector{
		relay: r,
		pending: desc("jetmesh_durable_pending_messages",
			"Events not yet delivered to any process of the subscription: in the stream, or waiting for their tenant's turn. Covers every subscription of the mesh.", "subscription", "kind"),
		ackPending: desc("jetmesh_durable_ack_pending_messages",
			"Delivered but unacked messages of the subscription: being handled, or waiting for a retry.", "subscription", "kind"),
		idle: desc("jetmesh_durable_idle_seconds",
			"Time since a process of the subscription last pulled or acked a message, in seconds.", "subscription", "kind"),
		dead: desc("jetmesh_durable_dead_letters",
			"Stored dead letters of the subscription. Each waits for an operator.", "subscription", "kind"),
		streamMessages: desc("jetmesh_stream_messages", "Messages that a stream of the mesh holds.", "stream"),
		streamBytes:    desc("jetmesh_stream_bytes", "Bytes that a stream of the mesh holds.", "stream"),
		fillRatio: desc("jetmesh_stream_fill_ratio",
			"Share of its limit that a stream holds, 0 to 1; missing where it has none. When it is full, the stream refuses messages (discard new) or drops its oldest ones (discard old).",
			"stream", "discard"),
	}
}

func (c *meshCollector) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{c.pending, c.ackPending, c.idle, c.dead, c.streamMessages, c.streamBytes, c.fillRatio} {
		ch <- d
	}
}

func (c *meshCollector) Collect(ch chan<- prometheus.Metric) {
	if c.relay.activeLoops.Load() == nil {
		return
	}
	gauge := func(d *prometheus.Desc, value float64, label ...string) {
		ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, value, label...)
	}
	streams, letters := c.refresh()
	var queued uint64 // dead letters of webhook endpoints without a durable, summed because endpoints may number thousands
	for name, n := range letters {
		if strings.HasPrefix(name, hookstream.QueuePrefix) {
			queued += n
		}
	}
	for _, d := range c.relay.subscriptions.all() {
		gauge(c.pending, float64(d.Undelivered()), d.Subscription, d.Kind)
		gauge(c.ackPending, float64(d.AckPending), d.Subscription, d.Kind)
		gauge(c.idle, time.Since(d.lastActive).Seconds(), d.Subscription, d.Kind)
		if strings.HasPrefix(d.Subscription, hookstream.QueuePrefix) {
			queued -= letters[d.Subscription]
		}
		if letters != nil {
			gauge(c.dead, float64(letters[d.Subscription]), d.Subscription, d.Kind)
		}
	}
	if queued > 0 {
		gauge(c.dead, float64(queued), "(queues)", meshtype.KindQueue)
	}
	for _, s := range streams {
		gauge(c.streamMessages, float64(s.State.Msgs), s.Config.Name)
		gauge(c.streamBytes, float64(s.State.Bytes), s.Config.Name)
		if share, limited := fillRatio(s); limited {
			discard := "new"
			if s.Config.Discard == jetstream.DiscardOld {
				discard = "old"
			}
			gauge(c.fillRatio, share, s.Config.Name, discard)
		}
	}
}

// refresh returns the streams' state and the dead letter counts, cached for streamsInterval. A lookup that fails leaves
// its metrics out.
func (c *meshCollector) refresh() ([]*jetstream.StreamInfo, map[string]uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Since(c.at) >= streamsInterval {
		ctx, cancel := context.WithTimeout(context.Background(), streamsTimeout)
		defer cancel()
		var streamsErr, lettersErr error
		c.streams, streamsErr = engine.Of(c.relay.m).Topology.Streams(ctx)
		c.letters, lettersErr = engine.Of(c.relay.m).DeadLetters.DeadLetterDepths(ctx)
		var durablesErr error
		if s := c.relay.activeLoops.Load(); s != nil {
			durablesErr = s.routeWatcher.ensureFresh(ctx)
		}
		if err := errors.Join(streamsErr, lettersErr, durablesErr); err != nil {
			c.relay.log.Debug().Err(err).Msg("cannot read all streams for metrics")
		}
		c.at = time.Now()
	}
	return c.streams, c.letters
}

// fillRatio returns how full a stream is, by bytes or by messages, whichever is higher.
func fillRatio(s *jetstream.StreamInfo) (share float64, limited bool) {
	if limit := s.Config.MaxBytes; limit > 0 {
		share = float64(s.State.Bytes) / float64(limit)
		limited = true
	}
	if limit := s.Config.MaxMsgs; limit > 0 {
		share = max(share, float64(s.State.Msgs)/float64(limit))
		limited = true
	}
	return share, limited
}
