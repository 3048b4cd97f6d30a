package notify

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"jetmesh/internal/clip"
	"jetmesh/internal/retry"
	"jetmesh/mesh"
	"jetmesh/webhook/endpoints"
)

// send lets lanes work while something in them is due, until ctx ends.
func (n *Notifier) send(ctx context.Context) {
	var lanes sync.WaitGroup
	defer lanes.Wait()
	tick := time.NewTicker(500 * time.Millisecond)
	defer tick.Stop()
	for {
		for _, lane := range n.view.lanes(n.m.Now()) {
			if !n.begin(lane) {
				continue
			}
			lanes.Go(func() {
				defer n.end(lane)
				n.work(ctx, lane)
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

func (n *Notifier) begin(lane string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.busy[lane] || len(n.busy) >= mostLanes {
		return false
	}
	n.busy[lane] = true
	return true
}

func (n *Notifier) end(lane string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.busy, lane)
}

// work sends a lane's due notices one by one. After a failure the lane yields its slot to other lanes.
func (n *Notifier) work(ctx context.Context, lane string) {
	for ctx.Err() == nil {
		due := n.view.next(lane, n.m.Now())
		if due == nil || !n.deliver(ctx, *due) {
			return
		}
	}
}

// deliver takes a notice on by one attempt. It reports whether its lane may go on.
func (n *Notifier) deliver(ctx context.Context, it notice) bool {
	if err := n.view.agree(ctx, time.Time{}); err != nil {
		return false
	}
	r, read := n.view.rule(it.RuleID)
	to := receiverOf(&r, &it)
	switch now, missing := n.m.Now(), n.missing(it.Receiver.Kind); {
	case !read:
		return false
	case to == nil:
		return n.finish(ctx, it, stateFailed, outcomeDropped)
	case it.isTest() && it.expired(now): // its caller has the error
		return n.finish(ctx, it, stateFailed, outcomeFailed)
	case it.expired(now) || n.spent(&it):
		n.failed(&r, &it, errors.Join(errors.New("no attempt succeeded in time"), missing))
		return n.finish(ctx, it, stateFailed, outcomeFailed)
	case missing != nil: // left to a notifier that can send it
		if now.Sub(it.CreatedAt) > unclaimedAfter && now.Sub(it.due()) > unclaimedAfter && n.rarely("unclaimed") {
			n.meter.count(to.Kind, outcomeOverdue)
			n.log.Warn().Err(missing).Str("rule", r.Name).Str("sink", to.Kind).Msg("a notification waits for an admin server that can send it")
		}
		return false
	}
	it.State, it.Attempts = stateSending, it.Attempts+1
	it.LeaseUntil, it.NextAt = n.m.Now().Add(n.cfg.Timeout+leaseRoom).UTC(), time.Time{}
	// An answer that comes late must leave time to send within the lease.
	if err := n.store(ctx, &it, it.revision); err != nil {
		return errors.Is(err, mesh.ErrConflict) && n.lost(ctx) // another has it
	}
	f, err := n.try(ctx, &r, to, it.message)
	if f == nil {
		n.keepLog(&it, nil)
		return n.finish(ctx, it, stateSent, outcomeSent)
	}
	if !it.planRetry(*f, n.cfg.Attempts, n.m.Now().UTC()) {
		n.failed(&r, &it, err)
		return n.finish(ctx, it, stateFailed, outcomeFailed)
	}
	if n.rarely(it.lane()) {
		n.log.Warn().Err(err).Str("rule", r.Name).Str("sink", to.Kind).Str("receiver", to.Shown().Target).Int("attempt", it.Attempts).
			Msg("a notification was not sent, and is retried")
	}
	if n.meter.count(to.Kind, outcomeRetried); it.Attempts >= overdueAttempts {
		n.meter.count(to.Kind, outcomeOverdue)
	}
	// If it cannot be written, the lease ends all the same.
	if err := n.store(context.WithoutCancel(ctx), &it, it.revision); err != nil {
		n.log.Debug().Err(err).Msg("cannot record an attempt to send a notification")
	}
	return false
}

// receiverOf is a notice's receiver as the rule has it now, with the present secret; nil if the notice is no longer wanted.
func receiverOf(r *Rule, it *notice) *Receiver {
	i := slices.IndexFunc(r.Receivers, func(to Receiver) bool { return to.id() == it.Receiver.id() })
	if i < 0 || !r.Enabled && !it.isTest() {
		return nil
	}
	to := &r.Receivers[i]
	if strings.HasPrefix(it.key, noticeKey) && to.forPeople() && to.Kind == KindWebhook && to.Format != FormatText {
		return nil // an older server queues each failure, also for formats that it does not know
	}
	return to
}

func (n *Notifier) spent(it *notice) bool { return n.cfg.Attempts > 0 && it.Attempts >= n.cfg.Attempts }

// lost waits briefly for the watch to deliver another notifier's change to a notice.
func (n *Notifier) lost(ctx context.Context) bool {
	return n.view.agree(ctx, always) == nil
}

// try runs one attempt as the mesh runs a handler, also while the process ends.
func (n *Notifier) try(ctx context.Context, r *Rule, to *Receiver, m message) (f *mesh.Failure, err error) {
	if m.Alert == nil && to.forPeople() {
		m.Alert = n.alertOf(m.Notification, r)
	}
	began := time.Now()
	mesh.Try(context.WithoutCancel(ctx), n.cfg.Timeout, &f, func(ctx context.Context) error {
		err = n.sinks[to.Kind].send(ctx, to, m)
		return err
	})
	n.meter.seconds.WithLabelValues(to.Kind).Observe(time.Since(began).Seconds())
	if f != nil && err == nil {
		err = errors.New(f.Text) // a panic
	}
	return f, err
}

// LogOf is where the latest 1000 notifications of a rule are kept for 7 days, among the attempts at webhook endpoints: each with the id of the
// event, command or saga as EventID, the source as EventType and the receiver as Answer.
func LogOf(ruleID string) string { return "notify_" + ruleID }

// keepLog records a notification's final outcome for operators.
func (n *Notifier) keepLog(it *notice, err error) {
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

func (n *Notifier) failed(r *Rule, it *notice, err error) {
	n.keepLog(it, err)
	key := it.id()
	if it.Notification != nil {
		key = it.Notification.Key
	}
	n.log.Error().Err(err).Str("rule", r.Name).Str("sink", it.Receiver.Kind).Str("receiver", it.Receiver.Shown().Target).
		Str("key", key).Int("attempts", it.Attempts).Msg("a notification was not sent, and is given up")
}

// finish notes that it is over. That it was sent must not be forgotten lightly: it would be sent again.
func (n *Notifier) finish(ctx context.Context, it notice, state, outcome string) bool {
	kind, attempts := it.Receiver.Kind, it.Attempts
	if !it.isTest() {
		n.meter.count(kind, outcome)
	}
	over := notice{State: state, CreatedAt: it.CreatedAt, DedupeUntil: it.DedupeUntil, Attempts: attempts, GivenUp: it.GivenUp, key: it.key}
	if state == stateFailed {
		over.DedupeUntil = n.m.Now().UTC() // a message that never arrived must not suppress the next
	}
	until, began := it.LeaseUntil, time.Now()
	for b := retry.Start(50*time.Millisecond, time.Second); ; b.Wait(context.WithoutCancel(ctx)) {
		err := n.store(context.WithoutCancel(ctx), &over, it.revision)
		switch {
		case err == nil:
			return true
		case errors.Is(err, mesh.ErrConflict):
			// A write whose answer was lost, or another that took it over.
			return n.lost(ctx)
		case n.m.Now().After(until), n.m.Conn().IsClosed(), ctx.Err() != nil && time.Since(began) > endTime:
			if state == stateSent {
				n.log.Warn().Err(err).Str("rule", it.RuleID).Str("sink", kind).Msg("cannot record that a notification was sent; it may be sent again")
			}
			return false
		}
	}
}
