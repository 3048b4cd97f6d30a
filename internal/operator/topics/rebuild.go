package topics

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/bus"
	"jetmesh/internal/engine/check"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/retry"
	"jetmesh/mesh"
)

// RebuildOptions configures [Operator.Rebuild].
type RebuildOptions struct {
	// Reset makes the subscriber's own code empty its read model; see [jetmesh/outbox.OnReset]. The subscription is
	// then not paused.
	Reset bool
	// Force rebuilds even if events after the start were purged. With Reset, it also overrides all warnings.
	Force bool
	Wait  time.Duration // total time to wait for handlers and outboxes; default 2m
}

// Rebuilt is the state of a rebuild.
type Rebuilt struct {
	Consumer     string    `json:"consumer"`
	Subscription string    `json:"subscription"` // the consumer's owner
	Types        []string  `json:"eventTypes"`
	Start        time.Time `json:"start,omitzero"` // time from which events are delivered again; zero means the oldest
	Run          int       `json:"run"`            // number of this rebuild's run; 0 while handlers are still running
	// Done means that the new run has begun, and no event is delivered twice from now on. Without Reset, the operator
	// must now empty the read model and resume the subscription.
	Done    bool     `json:"done"`
	Waiting []Outbox `json:"waitingFor"` // outboxes that have not applied the rebuild yet
	Purged  []Purge  `json:"purged"`     // purged events after the start, which cannot be delivered again
	Reset   bool     `json:"reset,omitempty"`
	// Emptied means that the read model was emptied during this call, and is filling again. A reset is Done without it
	// if an earlier call had asked for it, and it has finished since.
	Emptied bool `json:"emptied,omitempty"`
	// The next three fields are set only with Reset. Written and Earlier count events whose effects are lost, because
	// the read model is emptied and the events are not delivered again. Written counts the events that were written
	// directly to the consumer and still have an outbox row. Earlier counts the published events from before the start,
	// or of unsubscribed types. Unasked lists the outboxes that reported no counts.
	Written int64    `json:"written,omitempty"`
	Earlier int64    `json:"earlier,omitempty"`
	Unasked []Outbox `json:"unasked,omitempty"`
	// Warnings describes what the rebuild loses or repeats. Each entry is one sentence.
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

var errNoReports error = &mesh.ChangeError{Reason: "no outbox has reported on topics: start a relay first"}

const (
	defaultRebuildWait = 2 * time.Minute
	reportPollInterval = 200 * time.Millisecond
)

// Rebuild delivers the events of all types that a consumer subscribes to again, beginning at from. Each outbox delivers
// its events in their original order. The copies have new ids and idempotency keys, so handlers that use an inbox run
// again too.
//
// With Reset, Rebuild returns once the subscriber's code has emptied the read model. The caller has nothing more to do.
//
// Without Reset, Rebuild pauses the consumer's subscription and waits for its running handlers. It then waits until
// every outbox has skipped the old, unsettled copies of the events that will be delivered again. The subscription stays
// paused: empty the read model, then resume it. Until then, no outbox copies events for the
// consumer.
//
// A call with the same start continues an unfinished rebuild. So call Rebuild again after [ErrUnfinished] or any other
// error. If a reset has finished in between, the call only reports that, with a warning; but if one of the subscriber's
// processes has started since the request, it begins a new reset. [Operator.CancelReset] calls a reset off.
func (o Operator) Rebuild(ctx context.Context, consumer string, from mesh.From, opts RebuildOptions) (Rebuilt, error) {
	result := Rebuilt{Consumer: consumer, Reset: opts.Reset, Waiting: []Outbox{}, Purged: []Purge{}}
	if opts.Wait < 0 {
		return result, check.Errorf("wait", "must be positive, not %s", opts.Wait)
	}
	opts.Wait = cmp.Or(opts.Wait, defaultRebuildWait)
	deadline := time.Now().Add(opts.Wait)
	var owner meshtype.Durable
	err := outlastOutage(ctx, deadline, func() (err error) {
		owner, err = o.prepare(ctx, &result, from)
		return err
	})
	if err != nil {
		return result, notBegun(err)
	}
	if opts.Reset {
		err = o.reset(ctx, &result, owner, formatFromFlag(from, result.Start), opts.Force, deadline)
	} else {
		err = o.pauseAndRebuild(ctx, &result, owner, from, opts, deadline)
	}
	result.Done = err == nil
	return result, err
}

// outlastOutage repeats step until the deadline while NATS does not answer, as during an election.
func outlastOutage(ctx context.Context, deadline time.Time, step func() error) error {
	for {
		err := step()
		if !bus.Unreachable(err) || time.Now().After(deadline) || retry.Sleep(ctx, reportPollInterval) != nil {
			return err
		}
	}
}

// notBegun explains an outage that came before the first change.
func notBegun(err error) error {
	if bus.Unreachable(err) {
		return fmt.Errorf("topics: NATS does not answer, and this call has begun no rebuild: %w", err)
	}
	return err
}

// prepare fills in the result's Types, Start and Subscription, and returns the durable of the consumer's owner.
func (o Operator) prepare(ctx context.Context, result *Rebuilt, from mesh.From) (owner meshtype.Durable, err error) {
	if result.Types, err = o.TypesOf(ctx, result.Consumer); err != nil {
		return owner, err
	}
	if len(result.Types) == 0 {
		return owner, fmt.Errorf("%w: %s subscribes to no type; `jetmesh topics ls` lists the subscribers", ErrNotSubscribed, result.Consumer)
	}
	if result.Start, err = o.start(ctx, result.Consumer, result.Types[0], from); err != nil {
		return owner, err
	}
	owner, err = o.owner(ctx, result.Consumer)
	result.Subscription = owner.Subscription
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

func (o Operator) owner(ctx context.Context, consumer string) (meshtype.Durable, error) {
	owner, found, err := engine.Of(o.Mesh).Registry.Owner(ctx, consumer)
	if err == nil && !found {
		err = &mesh.ChangeError{Reason: "subscriber " + consumer + " has no handler: start one of its processes first"}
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
