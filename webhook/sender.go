package webhook

import (
	"cmp"
	"context"
	"sync/atomic"
	"time"

	"jetmesh/internal/webhooks/hookqueue"
	"jetmesh/mesh"
)

// A Sender delivers the events of one endpoint's queue. It is cheap to create and discard, because it shares its
// connections with other senders unless the endpoint has its own TLS settings.
type Sender struct {
	hookqueue.Handler

	route    *route
	running  atomic.Int64
	lastUsed atomic.Pointer[time.Time]
}

// senderStateInterval is how often a Sender rereads the endpoint's state. It can be long, because SetState reports
// changes as they happen.
const senderStateInterval = time.Minute

// NewSender returns a Sender whose endpoint starts in state st. It ignores Consumers, Types, Match and Start, because
// the queue's events are already filtered.
func NewSender(cfg TapConfig, shared *Client, st State) (*Sender, error) {
	h, err := cfg.handler(false, shared)
	if err != nil {
		return nil, err
	}
	s := &Sender{route: h.endpoints[defaultKey]}
	s.route.lane.stateInterval = senderStateInterval
	s.SetState(st)
	s.lastUsed.Store(new(time.Now()))
	s.Handler = hookqueue.Handler{
		MaxRetries: cmp.Or(cfg.MaxAttempts, defaultMaxAttempts), Backoff: cfg.Backoff, Concurrency: s.route.Concurrency, Batch: max(cfg.Batch, 1), Ordered: cfg.Ordered,
		Handle: func(ctx context.Context, d mesh.Delivery[[]byte]) error {
			s.running.Add(1)
			defer func() {
				s.lastUsed.Store(new(time.Now()))
				s.running.Add(-1)
			}()
			if ok, err := cfg.admits(ctx, d); !ok {
				return err
			}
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
	l.stateReadAt = time.Now()
	l.setStateLocked(st)
}

// Idle reports whether the sender has been unused long enough to be discarded. A sender that holds a failure count, a
// token, a rate limit or its own connections is kept for longer.
func (s *Sender) Idle() bool {
	l, keep := s.route.lane, 2*time.Second
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.failingSince.IsZero() || l.refusals > 0 || s.route.OAuth != nil || s.route.TLS != nil || s.route.Rate > 0 {
		keep = 15 * time.Minute
	}
	return s.running.Load() == 0 && time.Since(*s.lastUsed.Load()) > keep
}

// Close closes the sender's own idle connections. It leaves the shared client alone.
func (s *Sender) Close() {
	if s.route.TLS != nil {
		s.route.client.CloseIdleConnections()
	}
}
