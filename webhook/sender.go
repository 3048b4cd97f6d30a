package webhook

import (
	"cmp"
	"context"
	"sync/atomic"
	"time"

	"jetmesh/internal/engine/hookqueue"
	"jetmesh/mesh"
)

// A Sender delivers the events of one endpoint's [mesh.Queue]. It is cheap to make and to drop: it shares its connections with other
// senders, unless the endpoint has TLS settings of its own.
type Sender struct {
	hookqueue.Handler

	route   *route
	running atomic.Int64
	used    atomic.Pointer[time.Time]
}

// lookPushed is how often a sender reads the state, of whose changes it is told anyway.
const lookPushed = time.Minute

// NewSender returns a sender that starts from a known state. Consumers, Types, Match and Start do not count: the queue has chosen the events.
func NewSender(cfg TapConfig, shared *Client, st State) (*Sender, error) {
	h, err := cfg.handler(false, shared)
	if err != nil {
		return nil, err
	}
	s := &Sender{route: h.endpoints[defaultKey]}
	s.route.lane.lookEvery = lookPushed
	s.SetState(st)
	s.used.Store(new(time.Now()))
	s.Handler = hookqueue.Handler{
		MaxRetries: cmp.Or(cfg.MaxRetries, defaultMaxRetries), Backoff: cfg.Backoff, Concurrency: s.route.Concurrency, Batch: max(cfg.Batch, 1), Ordered: cfg.Ordered,
		Handle: func(ctx context.Context, d mesh.Delivery[[]byte]) error {
			s.running.Add(1)
			defer func() {
				s.used.Store(new(time.Now()))
				s.running.Add(-1)
			}()
			return h.deliver(ctx, d, &s.route.delivery, s.route.lane)
		},
	}
	return s, nil
}

// SetState tells the sender that the endpoint's state has changed.
func (s *Sender) SetState(st State) {
	l := s.route.lane
	l.mu.Lock()
	defer l.mu.Unlock()
	l.looked = time.Now()
	l.takeLocked(st)
}

// Idle reports whether the sender can be dropped. A sender that remembers failures, a token or connections is kept for longer.
func (s *Sender) Idle() bool {
	l, keep := s.route.lane, 2*time.Second
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.failing.IsZero() || l.refused > 0 || s.route.OAuth != nil || s.route.TLS != nil || s.route.Rate > 0 {
		keep = 15 * time.Minute
	}
	return s.running.Load() == 0 && time.Since(*s.used.Load()) > keep
}

// Close closes the idle connections that are the sender's own.
func (s *Sender) Close() {
	if s.route.TLS != nil {
		s.route.client.CloseIdleConnections()
	}
}
