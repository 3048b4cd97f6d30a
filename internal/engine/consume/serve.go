package consume

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine/registry"
	"jetmesh/internal/message/bounds"
	"jetmesh/internal/retry"
	"jetmesh/mesh"
)

// errRunnerOutdated stops a runner whose settings no longer match those on the server. A new runner takes its place.
var errRunnerOutdated = errors.New("mesh: the subscription was changed")

// stoppedPollInterval is how often a stopped subscription checks whether it can run again, in case it missed the
// notice.
const stoppedPollInterval = time.Minute

// serve runs a subscription until ctx ends, and replaces the runner whenever an operator changes the subscription. It
// returns an error only if the subscription cannot start in the first place. It calls ready each time the subscription
// starts, or turns out to have no consumers left or to be bound to another database.
func (pool *Pool) serve(ctx context.Context, slot int, r *runner, ready func()) error {
	declared := r.sub
	var storing sync.WaitGroup
	defer storing.Wait() // after a successful start, serve returns only when ctx has ended
	waits := pool.bindings[declared.Name].mustWait(ctx, declared)
	for started := false; ; waits = false {
		err := errRunnerOutdated
		if !waits {
			err = pool.retryUnreachable(ctx, "start subscription "+declared.Name, func() error { return r.bind(ctx) })
		}
		switch {
		case ctx.Err() != nil:
			return nil
		case err == nil:
			if !started { // store shapes only after a successful bind: a refused process must not replace them
				storing.Go(func() { pool.storeShapes(ctx, declared) })
			}
			started = true
			ready()
			r.runUntilOutdated(ctx)
		case errors.Is(err, errRunnerOutdated):
		case !started:
			return err
		default:
			r.logFault(err).Msg("the subscription cannot start again after a change, retrying")
			pool.awaitNotice(ctx, declared.Name, 5*time.Second)
		}
		sub := pool.awaitRunnable(ctx, declared, ready)
		if sub == nil {
			return nil
		}
		handled := r.load.allHandled()
		r = newRunner(pool, sub)
		r.load.handledBefore = handled
		pool.mu.Lock()
		pool.runners[slot] = r
		pool.mu.Unlock()
	}
}

// outdate tells the runner to drain and stop, so that a new runner replaces it.
func (r *runner) outdate() error {
	trySend(r.outdated, struct{}{})
	return errRunnerOutdated
}

// matchesDurable reports whether the runner's AckWait and order match the durable's.
func (r *runner) matchesDurable(cfg jetstream.ConsumerConfig) bool {
	return r.sub.AckWait == ackWaitOf(cfg, r.sub) && r.sub.Ordered == registry.OrderOf(cfg).Ordered
}

// ackWaitOf returns the durable's AckWait. If that value is out of range, it returns the subscription's AckWait
// instead. The mismatch then makes bind refuse the durable.
func ackWaitOf(cfg jetstream.ConsumerConfig, s *Subscription) time.Duration {
	if cfg.AckWait < time.Second || cfg.AckWait > bounds.MaxWait {
		return s.AckWait
	}
	return cfg.AckWait
}

// runUntilOutdated runs the runner until ctx ends, or until the runner is outdated and has acked or nak'd all its
// messages.
func (r *runner) runUntilOutdated(ctx context.Context) {
	running, stop := context.WithCancel(ctx)
	var watch sync.WaitGroup
	watch.Go(func() { defer stop(); r.awaitOutdated(running) })
	if bound := r.pool.bindings[r.sub.Name]; bound != nil {
		watch.Go(func() { bound.watch(running, r) })
	}
	r.run(running)
	stop()
	watch.Wait()
	answering, cancel := context.WithTimeout(ctx, r.pool.cfg.DrainTimeout)
	defer cancel()
	for len(r.heartbeats.list()) > 0 && retry.Sleep(answering, 10*time.Millisecond) == nil {
	}
}

func (r *runner) awaitOutdated(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-r.outdated:
			return
		case <-r.pool.notices[r.sub.Name]:
		}
		if r.pool.keepers.Repairs().Stops(r.sub.Name) {
			return
		}
		a, err := r.registry.Assignment(ctx, r.sub.Name)
		if err == nil && a.Command != "" {
			err = r.registry.Report(ctx, r.sub.Name, registry.StopReport{Assignment: a.ID})
		}
		if err != nil || a.ID != r.sub.assigned.ID {
			return // after an error, awaitRunnable reads the server's state again
		}
	}
}

// awaitRunnable waits until the subscription can run: no operator's command is in progress, no repair is due, it has a
// consumer, and it is not bound to another database. It returns a copy of declared with the settings from the server, or nil
// if ctx ends. It calls idle if the consumers or the database keep it from running, which must not delay the process's start.
func (pool *Pool) awaitRunnable(ctx context.Context, declared *Subscription, idle func()) *Subscription {
	log := pool.bus.Log.With().Str("subscription", declared.Name).Logger()
	bound := pool.bindings[declared.Name]
	for seen := ""; ctx.Err() == nil; pool.awaitNotice(ctx, declared.Name, bound.pollInterval()) {
		var sub *Subscription
		if !pool.retryUntilDone(ctx, "look up subscription "+declared.Name, func() (err error) { sub, err = pool.serverSettings(ctx, declared); return err }) {
			return nil
		}
		if bound.admitted() {
			pool.keepers.NoteConsumers(sub.Name, sub.Consumers())
		}
		pool.noteCanWait(sub)
		again := seen == sub.assigned.ID
		seen = sub.assigned.ID
		switch command := sub.assigned.Command; {
		case command != "" && again:
			log.Warn().Str("command", command).Msg("the subscription waits for an operator's command: if that was interrupted, run it again")
		case command != "":
			log.Info().Str("command", command).Msg("the subscription has stopped for an operator's command")
		case len(sub.Consumers()) > 0 && bound.mustWait(ctx, sub):
			idle()
		case len(sub.Consumers()) > 0 && pool.keepers.Repairs().Stops(sub.Name):
			// NATS may lose the durable meanwhile. A repair takes a subscription without one for removed, and never begins.
			err := pool.Place(ctx, []*Subscription{sub})
			log.Warn().Err(err).Msg("the subscription waits, because its database went back in time: run `jetmesh recover`")
			pool.resetWhileStopped(ctx, sub)
		case len(sub.Consumers()) > 0:
			kept := sub.Consumers()
			if lost := slices.DeleteFunc(declared.Consumers(), func(c string) bool { return slices.Contains(kept, c) }); len(lost) > 0 {
				log.Warn().Strs("consumers", lost).Msg("these consumers were moved to another subscription, so their handlers here get no events")
			}
			var coded mesh.Settings
			if sub.AckWait != declared.AckWait && declared.SetsAckWait {
				coded.AckWait = declared.AckWait
			}
			if sub.Ordered != declared.Ordered && sub.orderSet {
				coded.Ordered = &declared.Ordered
			}
			if coded != (mesh.Settings{}) {
				log.Warn().Stringer("ack_wait", sub.AckWait).Bool("ordered", sub.Ordered).
					Str("command", registry.SetCommand(coded, declared.Name)).
					Msg("the durable's settings differ from the code, and the process follows the durable: change the code, or run the command")
			}
			return sub
		case !again:
			idle()
			log.Warn().Strs("consumers", sub.assigned.Lost).Msg("the subscription's consumers were moved to another one: remove it from this service")
		}
	}
	return nil
}

// serverSettings returns a copy of declared with the assignment and settings that the server has for it. The
// subscription must be stopped. If an operator's command is waiting for that stop, serverSettings reports it to the
// command.
func (pool *Pool) serverSettings(ctx context.Context, declared *Subscription) (_ *Subscription, err error) {
	sub := *declared
	if sub.assigned, err = pool.registry.Assignment(ctx, sub.Name); err != nil {
		return nil, err
	}
	if sub.assigned.Command != "" {
		return &sub, pool.registry.Report(ctx, sub.Name, registry.StopReport{Assignment: sub.assigned.ID, Stopped: true})
	}
	switch info, err := pool.registry.DurableInfo(ctx, pool.bus.Names.OwnerDurable(sub.Name)); {
	case err == nil:
		cfg := info.Config
		sub.AckWait = ackWaitOf(cfg, declared)
		order := registry.OrderOf(cfg)
		sub.Ordered = order.Ordered
		sub.orderSet = order.Set
	case !errors.Is(err, jetstream.ErrConsumerNotFound) && !errors.Is(err, jetstream.ErrStreamNotFound):
		return nil, err
	}
	return &sub, nil
}

func (pool *Pool) awaitNotice(ctx context.Context, subscription string, limit time.Duration) {
	select {
	case <-ctx.Done():
	case <-pool.notices[subscription]:
	case <-time.After(limit):
	}
}

// notice wakes a subscription if subject announces that an operator has changed it. It ignores other subjects.
func (pool *Pool) notice(subject string) {
	name, _, _ := strings.Cut(pool.ledger.Key(subject), ".")
	if subject == pool.ledger.DecisionSubject(name, registry.NoticeID) {
		trySend(pool.notices[name], struct{}{})
	}
}
