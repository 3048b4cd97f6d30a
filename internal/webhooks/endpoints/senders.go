package endpoints

import (
	"context"
	"time"

	"jetmesh/internal/webhooks/hookqueue"
	"jetmesh/mesh"
	"jetmesh/webhook"
)

// A sender is a cached webhook.Sender with the endpoint that it was built from. It is discarded once it is idle.
type sender struct {
	*webhook.Sender
	endpoint *Endpoint
}

// configOf returns an endpoint's delivery settings, which are the same for a queue and for an owner.
func (r *Runner) configOf(e *Endpoint) (webhook.TapConfig, error) {
	transform, err := compile(e.Transform)
	cfg := webhook.TapConfig{
		Name: SubscriptionOf(e.ID), Consumers: e.Consumers, Endpoint: withHostRestrictions(e.Settings, r.cfg.Client), MaxAttempts: e.MaxRetries,
		Ordered: e.Ordered, Unordered: e.Unordered, Batch: e.Batch, Transform: transform, Client: r.cfg.Client, Mesh: r.m, Metrics: r.cfg.Metrics, Logger: r.log,
		Observe: func(a *webhook.Attempt) { Attempts{r.m}.record(e, AttemptOf(a)) },
	}
	if !e.Owner {
		cfg.Admit = func(ctx context.Context, d mesh.Delivery[[]byte]) (bool, error) { return r.admit(ctx, e, d) }
	}
	return cfg, err
}

// handlerOf returns the handler for a queue, or nil if its events must wait.
func (r *Runner) handlerOf(queue string) *hookqueue.Handler {
	id, _ := IDOf(queue)
	e := r.registry.directory.get(id)
	r.mu.Lock()
	defer r.mu.Unlock()
	if e == nil || r.states[id].Disabled || e.Inheriting {
		return nil
	}
	if r.senders[id].endpoint != e {
		r.dropLocked(id)
		s, err := r.newSender(e, r.states[id])
		if err != nil {
			r.logLimiter.Do(func() {
				r.log.Error().Err(err).Str("endpoint", id).Msg("a webhook endpoint has invalid settings, its events wait")
			})
			return nil
		}
		r.senders[id] = sender{s, e}
	}
	return &r.senders[id].Handler
}

func (r *Runner) newSender(e *Endpoint, st webhook.State) (*webhook.Sender, error) {
	cfg, err := r.configOf(e)
	if err != nil {
		return nil, err
	}
	return webhook.NewSender(cfg, r.client, st)
}

// updateState passes a changed state to the endpoint's sender. If the endpoint was enabled or disabled, it discards the
// sender instead, which resets the circuit breaker.
func (r *Runner) updateState(id string, st webhook.State) {
	defer r.queues.Wake(SubscriptionOf(id))
	r.mu.Lock()
	defer r.mu.Unlock()
	if !st.ChangedAt.Equal(r.states[id].ChangedAt) {
		r.dropLocked(id)
	} else if s, ok := r.senders[id]; ok {
		s.SetState(st)
	}
	r.states[id] = st
	if st == (webhook.State{}) {
		delete(r.states, id)
	}
}

func (r *Runner) dropLocked(id string) {
	if s, ok := r.senders[id]; ok {
		s.Close()
		delete(r.senders, id)
	}
}

// dropSenders discards the idle senders, or every sender if all is set.
func (r *Runner) dropSenders(all bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for id, s := range r.senders {
		if all || s.Idle() {
			r.dropLocked(id)
		}
	}
}

// runQueues delivers the queues until ctx ends.
func (r *Runner) runQueues(ctx context.Context) {
	ended := make(chan struct{})
	go func() { defer close(ended); r.queues.Run(ctx) }()
	for tick := time.Tick(time.Second); ; {
		select {
		case <-tick:
			r.dropSenders(false)
		case <-ended:
			r.dropSenders(true)
			r.client.CloseIdleConnections()
			return
		}
	}
}
