package notify

import (
	"context"
	"encoding/json"
	"time"
)

// QuickRetries makes the backoff short.
func QuickRetries() (restore func()) {
	old := backoff.Base
	backoff.Base = time.Millisecond
	return func() { backoff.Base = old }
}

// Waits counts what is not sent yet, by a view that is up to date.
func (n *Notifier) Waits(ctx context.Context) (int, error) {
	if err := n.view.catchUp(ctx, farFuture); err != nil {
		return 0, err
	}
	return n.view.countWaiting(), nil
}

// LeaveClaimed stores what a notifier leaves that dies while it sends: a notice with a lease.
func (n *Notifier) LeaveClaimed(ctx context.Context, r Rule, to Receiver, about Notification, lease time.Duration) error {
	now := n.m.Now().UTC()
	about.fillDefaults(now)
	left := notice{State: stateSending, RuleID: r.ID, Receiver: &to, message: message{Notification: &about}, CreatedAt: now, DedupeUntil: now.Add(r.DedupeWindow),
		Attempts: 1, LeaseUntil: now.Add(lease), key: noticeKeyFor(&r, to, about.Key)}
	data, err := json.Marshal(left)
	if err != nil {
		return err
	}
	_, err = n.view.bucket.Put(ctx, left.key, data, 0, time.Hour)
	return err
}

// SurveyByHand leaves surveys to the test, on its clock. Call it before Run.
func (n *Notifier) SurveyByHand(clock func() time.Time) {
	n.surveyInterval = 0
	n.surveyClock = clock
}

// Hide stands in for the lists of hidden fields. Call it before Run.
func (n *Notifier) Hide(hide func(source, text string) string) {
	n.hiddenFields = func(context.Context) hideFunc { return hide }
}

// Survey looks once for what needs a person.
func (n *Notifier) Survey(ctx context.Context) error { return n.survey(ctx) }

// Age rewrites every waiting notice as if it had been tried many times since long ago, and is due now. It returns their number, and the
// longest time for which one had been held beyond its creation.
func (n *Notifier) Age(ctx context.Context, age time.Duration) (changed int, held time.Duration) {
	var list []notice
	n.view.mu.Lock()
	for _, lane := range n.view.mirror.Data().waiting {
		for _, it := range lane {
			list = append(list, *it)
		}
	}
	n.view.mu.Unlock()
	for _, it := range list {
		held = max(held, it.HoldUntil.Sub(it.CreatedAt))
		it.CreatedAt = n.m.Now().Add(-age)
		it.Attempts = 100
		it.NextAt = time.Time{}
		it.HoldUntil = time.Time{}
		if it.State == stateWaiting && n.store(ctx, &it, it.revision) == nil {
			changed++
		}
	}
	return changed, held
}
