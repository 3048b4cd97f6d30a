package notify

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"jetmesh/internal/diagnose/lasterror"
	"jetmesh/internal/engine"
)

const (
	brokenAfter     = 40 * time.Second // a shorter failure is taken for a restart of the receiver
	givenUpShownFor = 10 * time.Minute
)

// A brokenReceiver did not accept this notifier's latest message.
type brokenReceiver struct {
	notice      notice
	err         error
	since, last time.Time
	givenUp     bool
}

// noteResult remembers a failed attempt, and forgets it after a success. A test's caller gets its error anyway.
func (n *Notifier) noteResult(it *notice, err error, givenUp bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if err == nil {
		delete(n.broken, it.lane())
		return
	}
	if it.isTest() {
		return
	}
	b := brokenReceiver{notice: *it, err: err, since: time.Now(), last: time.Now(), givenUp: givenUp}
	if earlier, known := n.broken[it.lane()]; known {
		b.since = earlier.since
	}
	n.broken[it.lane()] = b
}

// reportBrokenReceivers tells overview and doctor of receivers that get nothing, since no alert can.
func (n *Notifier) reportBrokenReceivers() (stop func()) {
	engine := engine.Of(n.m)
	reporter := lasterror.Reporter{
		Report: lasterror.Report{Instance: engine.Bus.Instance, Role: lasterror.Notifier},
		Conn:   n.m.Conn(), Bucket: engine.Registry.Checkpoints.Bucket, Now: n.m.Now, Check: n.checkReceivers,
	}
	return reporter.Start()
}

func (n *Notifier) checkReceivers(context.Context) (first error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, lane := range slices.Sorted(maps.Keys(n.broken)) {
		b := n.broken[lane]
		rule, _ := n.view.rule(b.notice.RuleID)
		to := receiverOf(&rule, &b.notice)
		current := n.view.hasWaiting(lane) || b.givenUp && time.Since(b.last) < givenUpShownFor
		switch {
		case to == nil || !current:
			delete(n.broken, lane)
		case first == nil && (b.givenUp || time.Since(b.since) >= brokenAfter):
			first = fmt.Errorf("the %s receiver %s of rule %q %w: %w", to.Kind, to.Shown().Target, rule.Name, lasterror.ErrGetsNothing, b.err)
		}
	}
	return first
}
