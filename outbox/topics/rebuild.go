package topics

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"jetmesh/internal/engine/check"
	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/private/meshaccess"
	"jetmesh/mesh"
)

// RebuildOptions configures [Operator.Rebuild].
type RebuildOptions struct {
	// Reset has the subscriber's own code empty its read model, see [jetmesh/outbox.OnReset]. Nothing is paused then.
	Reset bool
	Force bool          // rebuild even if events after the start were purged; with Reset, in spite of all Warnings
	Wait  time.Duration // total time to wait for handlers and outboxes; default 2m
}

// Rebuilt is the state of a rebuild.
type Rebuilt struct {
	Consumer     string    `json:"consumer"`
	Subscription string    `json:"subscription"` // the consumer's owner
	Types        []string  `json:"eventTypes"`
	Start        time.Time `json:"start,omitzero"` // time from which events are delivered again; zero means the oldest
	Run          int       `json:"run"`            // number of this rebuild's run; 0 while handlers are still running
	// Done means that no event is delivered twice from now on. With Reset the read model is empty, and fills again.
	// Otherwise empty it, and resume the subscription.
	Done    bool     `json:"done"`
	Waiting []Outbox `json:"waitingFor"` // outboxes that have not applied the rebuild yet
	Purged  []Purge  `json:"purged"`     // purged events after the start, which cannot be delivered again
	Reset   bool     `json:"reset,omitempty"`
	// With Reset, Written and Earlier count the events whose effects the emptying destroys: those that were written for
	// the consumer and still have a row, and those from before the start. Unasked lists the outboxes that did not count.
	Written int64    `json:"written,omitempty"`
	Earlier int64    `json:"earlier,omitempty"`
	Unasked []Outbox `json:"unasked,omitempty"`
	// Warnings say, a sentence each, what the rebuild loses or repeats.
	Warnings []string `json:"warnings,omitempty"`
}

// Errors that [Operator.Rebuild] returns.
var (
	// ErrPurged means that nothing was changed, because events after the start are gone.
	ErrPurged = errors.New("topics: history was purged")
	// ErrUnsafe means that nothing was changed, because a reset would lose or repeat something; see [Rebuilt].Warnings.
	ErrUnsafe = errors.New("topics: the rebuild needs to be forced")
	// ErrUnfinished means that handlers or outboxes took longer than the wait. The rebuild goes on.
	ErrUnfinished = errors.New("topics: the rebuild is not finished")
)

var errNoReports error = &mesh.ChangeError{Reason: "no outbox has reported on topics: start a relay of 0.4 or newer first"}

const (
	defaultRebuildWait = 2 * time.Minute
	reportPollInterval = 200 * time.Millisecond
)

// Rebuild delivers all types that a consumer subscribes to again from a start, each outbox in its order. The copies have
// new ids and keys, so that handlers with an inbox run too.
//
// With Reset, it returns once the subscriber's code has emptied the read model, and nothing is left to do.
//
// Otherwise it pauses the consumer's subscription, waits for its handlers, and waits until every outbox has skipped the
// unsettled copies of the events that it delivers again. It leaves the subscription paused: empty the read model, then
// call [mesh.Mesh.ResumeSubscription]. No outbox copies for the consumer until then.
//
// A call with the same start continues an unfinished rebuild. So call Rebuild again after [ErrUnfinished] or any other
// error.
func (o Operator) Rebuild(ctx context.Context, consumer string, from mesh.From, opts RebuildOptions) (Rebuilt, error) {
	done := Rebuilt{Consumer: consumer, Reset: opts.Reset, Waiting: []Outbox{}, Purged: []Purge{}}
	if opts.Wait < 0 {
		return done, check.Errorf("wait", "must be positive, not %s", opts.Wait)
	}
	opts.Wait = cmp.Or(opts.Wait, defaultRebuildWait)
	deadline := time.Now().Add(opts.Wait)
	owner, err := o.prepare(ctx, &done, from)
	if err != nil {
		return done, err
	}
	if opts.Reset {
		err = o.reset(ctx, &done, owner, formatFromFlag(from, done.Start), opts.Force, deadline)
	} else {
		err = o.pauseAndRebuild(ctx, &done, owner, from, opts, deadline)
	}
	done.Done = err == nil
	return done, err
}

// prepare finds a rebuild's types and start, and the consumer's owner.
func (o Operator) prepare(ctx context.Context, done *Rebuilt, from mesh.From) (owner mesh.Durable, err error) {
	if done.Types, err = o.TypesOf(ctx, done.Consumer); err != nil {
		return owner, err
	}
	if len(done.Types) == 0 {
		return owner, fmt.Errorf("%w: %s subscribes to no type; `jetmesh topics ls` lists the subscribers", ErrNotSubscribed, done.Consumer)
	}
	if done.Start, err = o.start(ctx, done.Consumer, done.Types[0], from); err != nil {
		return owner, err
	}
	owner, err = o.owner(ctx, done.Consumer)
	done.Subscription = owner.Subscription
	return owner, err
}

// formatFromFlag formats a subscriber's start as a value for the flag --from.
func formatFromFlag(from mesh.From, start time.Time) string {
	switch from {
	case mesh.FromOldest:
		return "oldest"
	case mesh.FromNow:
		return "now"
	}
	return start.Format(time.RFC3339Nano)
}

func (o Operator) owner(ctx context.Context, consumer string) (mesh.Durable, error) {
	owner, found, err := meshaccess.Engine(o.Mesh).Registry.Owner(ctx, consumer)
	if err == nil && !found {
		err = &mesh.ChangeError{Reason: "no subscription owns consumer " + consumer + ": start one of its processes first"}
	}
	return owner, err
}

// nextRun returns the run number for a new rebuild. It also looks at the outboxes' reports, because NATS may have lost
// a number that a relay has not written back yet.
func (o Operator) nextRun(ctx context.Context, consumer string) (int, error) {
	stored, err := o.store().Get(ctx, consumer)
	if err != nil {
		return 0, err
	}
	reports, err := o.store().NamedReports(ctx)
	run := stored[0].Run
	for _, r := range reports {
		run = max(run, r.Consumers[consumer].Run)
	}
	if err == nil && run >= subscribers.MaxRun {
		err = &mesh.ChangeError{Reason: fmt.Sprintf("%s was rebuilt %d times, which is the limit: subscribe under another name", consumer, run)}
	}
	return run + 1, err
}
