package notify

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"jetmesh/internal/engine/invoke"
	"jetmesh/internal/retry"
	"jetmesh/internal/text/clip"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/mesh"
)

// runLanes starts a goroutine for each receiver's queue (lane) that has due messages, until ctx ends.
func (n *Notifier) runLanes(ctx context.Context) {
	var lanes sync.WaitGroup
	defer lanes.Wait()
	tick := time.NewTicker(500 * time.Millisecond)
	defer tick.Stop()
	for {
		for _, lane := range n.view.dueLanes(n.m.Now()) {
			if !n.acquireLane(lane) {
				continue
			}
			lanes.Go(func() {
				defer n.releaseLane(lane)
				n.drainLane(ctx, lane)
			})
		}
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			n.view.expire(n.m.Now())
		case <-n.view.changed:
		}
	}
}

func (n *Notifier) acquireLane(lane string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.busy[lane] || len(n.busy) >= maxConcurrentReceivers {
		return false
	}
	n.busy[lane] = true
	return true
}

func (n *Notifier) releaseLane(lane string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.busy, lane)
}

// drainLane sends one receiver's due messages one by one. After a failure it stops, to let other receivers take a turn.
func (n *Notifier) drainLane(ctx context.Context, lane string) {
	for ctx.Err() == nil {
		due := n.view.next(lane, n.m.Now())
		if due == nil || !n.deliver(ctx, *due) {
			return
		}
	}
}

// deliver makes one attempt to send a queued message. It reports whether the receiver's next message may follow.
func (n *Notifier) deliver(ctx context.Context, it notice) bool {
	if err := n.view.catchUp(ctx, time.Time{}); err != nil {
		return false
	}
	r, read := n.view.rule(it.RuleID)
	to := receiverOf(&r, &it)
	switch now, missing := n.m.Now(), n.missingSetting(it.Receiver.Kind); {
	case !read:
		return false
	case to == nil:
		return n.finish(ctx, it, stateFailed, outcomeDropped)
	case it.isTest() && it.expired(now): // a test message expired: Test has already returned an error to its caller
		return n.finish(ctx, it, stateFailed, outcomeFailed)
	case it.expired(now) || n.outOfAttempts(&it):
		n.logGiveUp(&r, &it, errors.Join(errors.New("no attempt succeeded in time"), missing))
		return n.finish(ctx, it, stateFailed, outcomeFailed)
	case missing != nil: // this process lacks a setting, so leave the message to another notifier
		if now.Sub(it.CreatedAt) <= unclaimedAfter || now.Sub(it.dueAt()) <= unclaimedAfter {
			return false
		}
		n.noteResult(&it, missing, false)
		if n.shouldWarn("unclaimed") {
			n.meter.count(to.Kind, outcomeOverdue)
			n.log.Warn().Err(missing).Str("rule", r.Name).Str("sink", to.Kind).Msg("a notification waits for an admin server that can send it")
		}
		return false
	}
	it.State = stateSending
	it.Attempts++
	it.LeaseUntil = n.m.Now().Add(n.cfg.Timeout + leaseMargin).UTC()
	it.NextAt = time.Time{}
	// Claim the notice. The lease has a margin, so a slow reply from NATS still leaves time to send.
	if err := n.store(ctx, &it, it.revision); err != nil {
		return errors.Is(err, mesh.ErrConflict) && n.syncAfterConflict(ctx) // after a conflict, another notifier has claimed the message
	}
	f, err := n.attemptSend(ctx, &r, to, it.message)
	if f == nil {
		n.noteResult(&it, nil, false)
		n.recordOutcome(&it, nil)
		return n.finish(ctx, it, stateSent, outcomeSent)
	}
	retried := it.planRetry(*f, n.cfg.Attempts, n.m.Now().UTC())
	n.noteResult(&it, err, !retried)
	if !retried {
		n.logGiveUp(&r, &it, err)
		return n.finish(ctx, it, stateFailed, outcomeFailed)
	}
	if n.shouldWarn(it.lane()) {
		n.log.Warn().Err(err).Str("rule", r.Name).Str("sink", to.Kind).Str("receiver", to.Shown().Target).Int("attempt", it.Attempts).
			Msg("a notification was not sent, and is retried")
	}
	n.meter.count(to.Kind, outcomeRetried)
	if it.Attempts >= overdueAttempts {
		n.meter.count(to.Kind, outcomeOverdue)
	}
	// If this write fails, the notice is retried when its lease expires.
	if err := n.store(context.WithoutCancel(ctx), &it, it.revision); err != nil {
		n.log.Debug().Err(err).Msg("cannot record an attempt to send a notification")
	}
	return false
}

// receiverOf returns the notice's receiver from the current rule, with the current secret. It returns nil if the notice
// should be dropped.
func receiverOf(r *Rule, it *notice) *Receiver {
	i := slices.IndexFunc(r.Receivers, func(to Receiver) bool { return to.id() == it.Receiver.id() })
	if i < 0 || !r.Enabled && !it.isTest() {
		return nil
	}
	to := &r.Receivers[i]
	if strings.HasPrefix(it.key, noticeKey) && to.forPeople() && to.Kind == KindWebhook && to.Format != FormatText {
		return nil // such a notice is about a single failure, which must not page anybody
	}
	return to
}

func (n *Notifier) outOfAttempts(it *notice) bool {
	return n.cfg.Attempts > 0 && it.Attempts >= n.cfg.Attempts
}

// syncAfterConflict waits for the view to catch up after a write conflict, and reports whether it has.
func (n *Notifier) syncAfterConflict(ctx context.Context) bool {
	return n.view.catchUp(ctx, farFuture) == nil
}

// attemptSend makes one attempt, with a timeout and panic recovery as for a handler. Shutdown does not cancel it.
func (n *Notifier) attemptSend(ctx context.Context, r *Rule, to *Receiver, m message) (f *invoke.Failure, err error) {
	if m.Notification != nil { // it may have been stored with hidden fields
		m.Notification = new(n.withoutHidden(ctx, *m.Notification))
	}
	if m.Alert == nil && to.forPeople() {
		m.Alert = n.alertOf(m.Notification, r)
	}
	began := time.Now()
	invoke.Try(context.WithoutCancel(ctx), n.cfg.Timeout, &f, func(ctx context.Context) error {
		err = n.sinks[to.Kind].send(ctx, to, m)
		return err
	})
	n.meter.seconds.WithLabelValues(to.Kind).Observe(time.Since(began).Seconds())
	if f != nil && err == nil {
		err = errors.New(f.Text) // the sink panicked
	}
	return f, err
}

// LogOf returns the name under which a rule's notifications are kept in the log of webhook attempts. The log holds the
// latest 1000 for 7 days. In each entry, EventID is the id of the event, command or saga, EventType is the source, and
// Answer is the receiver.
func LogOf(ruleID string) string { return "notify_" + ruleID }

// recordOutcome records a notification's final outcome for operators.
func (n *Notifier) recordOutcome(it *notice, err error) {
	if it.Notification == nil {
		return // an alert belongs to no single event
	}
	a := endpoints.Attempt{
		EventID: it.Notification.BusinessID, EventType: it.Notification.Source, Number: it.Attempts, StartedAt: n.m.Now().UTC(), Succeeded: err == nil,
		Answer: strings.TrimSpace(it.Receiver.Kind + " " + it.Receiver.Shown().Target),
	}
	if err != nil {
		a.Error = clip.Text(err.Error(), 500)
	}
	endpoints.Attempts{Mesh: n.m}.Note(LogOf(it.RuleID), a)
}

func (n *Notifier) logGiveUp(r *Rule, it *notice, err error) {
	n.recordOutcome(it, err)
	key := it.id()
	if it.Notification != nil {
		key = it.Notification.Key
	}
	n.log.Error().Err(err).Str("rule", r.Name).Str("sink", it.Receiver.Kind).Str("receiver", it.Receiver.Shown().Target).
		Str("key", key).Int("attempts", it.Attempts).Msg("a notification was not sent, and is given up")
}

// finish stores the notice's final state. It retries until the lease ends, because a notice whose success is not
// recorded would be sent again.
func (n *Notifier) finish(ctx context.Context, it notice, state, outcome string) bool {
	kind, attempts := it.Receiver.Kind, it.Attempts
	if !it.isTest() {
		n.meter.count(kind, outcome)
	}
	over := notice{State: state, CreatedAt: it.CreatedAt, DedupeUntil: it.DedupeUntil, Attempts: attempts, GivenUp: it.GivenUp, key: it.key}
	if state == stateFailed {
		over.DedupeUntil = n.m.Now().UTC() // a message that never arrived must not suppress the next one
	}
	until, began := it.LeaseUntil, time.Now()
	for b := retry.Start(50*time.Millisecond, time.Second); ; b.Wait(context.WithoutCancel(ctx)) {
		err := n.store(context.WithoutCancel(ctx), &over, it.revision)
		switch {
		case err == nil:
			return true
		case errors.Is(err, mesh.ErrConflict):
			// Either an earlier try succeeded and its reply was lost, or another notifier took over the notice.
			return n.syncAfterConflict(ctx)
		case n.m.Now().After(until), n.m.Conn().IsClosed(), ctx.Err() != nil && time.Since(began) > shutdownTimeout:
			if state == stateSent {
				n.log.Warn().Err(err).Str("rule", it.RuleID).Str("sink", kind).Msg("cannot record that a notification was sent; it may be sent again")
			}
			return false
		}
	}
}
