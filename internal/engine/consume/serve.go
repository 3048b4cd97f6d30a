package consume

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine/bounds"
	"jetmesh/internal/engine/bus"
	"jetmesh/internal/engine/registry"
	"jetmesh/internal/engine/wire"
	"jetmesh/internal/retry"
	"jetmesh/mesh/meshtype"
)

// errRunnerOutdated ends a runner whose settings are no longer those of the server. A new runner takes its place.
var errRunnerOutdated = errors.New("mesh: the subscription was changed")

// stoppedPollInterval is how often a stopped subscription checks whether it can run again, in case it missed the
// notice.
const stoppedPollInterval = time.Minute

// serve runs a subscription until ctx ends, with a new runner after each change. It returns an error only if the start is refused.
// It calls ready whenever the subscription runs, or has nothing to run.
func (pool *Pool) serve(ctx context.Context, slot int, r *runner, ready func()) error {
	code := r.sub
	var storing sync.WaitGroup
	defer storing.Wait() // after a successful start, serve returns only when ctx has ended
	for started := false; ; {
		err := pool.retryUnreachable(ctx, "start subscription "+code.Name, func() error { return r.bind(ctx) })
		switch {
		case ctx.Err() != nil:
			return nil
		case err == nil:
			if !started { // a process that is refused must not replace the stored shapes
				storing.Go(func() { pool.storeShapes(ctx, code) })
			}
			started = true
			ready()
			r.runUntilOutdated(ctx)
		case errors.Is(err, errRunnerOutdated):
		case !started:
			return err
		default:
			bus.LogFault(r.log, err).Msg("the subscription cannot start again after a change, retrying")
			pool.awaitNotice(ctx, code.Name, 5*time.Second)
		}
		sub := pool.awaitTurn(ctx, code, ready)
		if sub == nil {
			return nil
		}
		r = newRunner(pool, sub)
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

// matchesDurable reports whether the runner's AckWait, Ordered and HoldOnFailure match the durable's.
func (r *runner) matchesDurable(cfg jetstream.ConsumerConfig) bool {
	return r.sub.AckWait == ackWaitOf(cfg, r.sub) && (r.sub.Ordered || cfg.Metadata[registry.MetaOrdered] != "true") &&
		(r.sub.HoldOnFailure || !registry.Holds(cfg))
}

// ackWaitOf returns the durable's AckWait. If that is out of range it returns the subscription's, and the durable is
// then refused.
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
		a, err := r.registry.Assignment(ctx, r.sub.Name)
		if err == nil && a.Command != "" {
			err = r.registry.Report(ctx, r.sub.Name, registry.StopReport{Assignment: a.ID})
		}
		if err != nil || a.ID != r.sub.assigned.ID {
			return // after an error, awaitTurn reads the server's state again
		}
	}
}

// awaitTurn waits until the subscription can run, and returns it with the server's settings; nil if ctx ended.
// It calls moved if the subscription has lost all its consumers.
func (pool *Pool) awaitTurn(ctx context.Context, code *Subscription, moved func()) *Subscription {
	log := pool.bus.Log.With().Str("subscription", code.Name).Logger()
	for seen := ""; ctx.Err() == nil; pool.awaitNotice(ctx, code.Name, stoppedPollInterval) {
		var sub *Subscription
		if !pool.retryUntilDone(ctx, "look up subscription "+code.Name, func() (err error) { sub, err = pool.serverSettings(ctx, code); return err }) {
			return nil
		}
		again := seen == sub.assigned.ID
		seen = sub.assigned.ID
		switch command := sub.assigned.Command; {
		case command != "" && again:
			log.Warn().Str("command", command).Msg("the subscription waits for an operator's command: if that was interrupted, run it again")
		case command != "":
			log.Info().Str("command", command).Msg("the subscription has stopped for an operator's command")
		case len(sub.Consumers()) > 0:
			kept := sub.Consumers()
			if lost := slices.DeleteFunc(code.Consumers(), func(c string) bool { return slices.Contains(kept, c) }); len(lost) > 0 {
				log.Warn().Strs("consumers", lost).Msg("these consumers were moved to another subscription, so their handlers here get no events")
			}
			if sub.AckWait != code.AckWait || sub.Ordered != code.Ordered || sub.HoldOnFailure != code.HoldOnFailure {
				coded := meshtype.Settings{AckWait: code.AckWait, Ordered: &code.Ordered}
				if sub.HoldOnFailure != code.HoldOnFailure {
					coded.HoldOnFailure = &code.HoldOnFailure
				}
				log.Warn().Stringer("ack_wait", sub.AckWait).Bool("ordered", sub.Ordered).
					Str("command", registry.SetCommand(coded, code.Name)).
					Msg("the durable's settings differ from the code, and the process follows the durable: change the code, or run the command")
			}
			return sub
		case !again:
			moved()
			log.Warn().Strs("consumers", sub.assigned.Lost).Msg("the subscription's consumers were moved to another one: remove it from this service")
		}
	}
	return nil
}

// serverSettings returns a stopped subscription with the assignment and settings that the server has for it. If an
// operator's command is waiting, it reports that the subscription has stopped.
func (pool *Pool) serverSettings(ctx context.Context, code *Subscription) (_ *Subscription, err error) {
	sub := *code
	if sub.assigned, err = pool.registry.Assignment(ctx, sub.Name); err != nil {
		return nil, err
	}
	if sub.assigned.Command != "" {
		return &sub, pool.registry.Report(ctx, sub.Name, registry.StopReport{Assignment: sub.assigned.ID, Stopped: true})
	}
	switch info, err := pool.registry.DurableInfo(ctx, wire.DurableName(pool.bus.Names, sub.kind(), sub.Name)); {
	case err == nil:
		cfg := info.Config
		sub.AckWait = ackWaitOf(cfg, code)
		sub.Ordered = code.Ordered || cfg.Metadata[registry.MetaOrdered] == "true"
		sub.HoldOnFailure = code.HoldOnFailure || registry.Holds(cfg)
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

// notice wakes the subscription, if any, whose changes are announced on subject.
func (pool *Pool) notice(subject string) {
	name, _, _ := strings.Cut(pool.ledger.Key(subject), ".")
	if subject == pool.ledger.DecisionSubject(name, registry.NoticeID) {
		trySend(pool.notices[name], struct{}{})
	}
}
