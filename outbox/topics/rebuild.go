package topics

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"jetmesh/internal/above/meshaccess"
	"jetmesh/internal/engine/check"
	"jetmesh/internal/engine/registry"
	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/jsx/floors"
	"jetmesh/internal/retry"
	"jetmesh/mesh"
)

// RebuildOptions configures [Operator.Rebuild].
type RebuildOptions struct {
	Force bool          // rebuild even if events after the start were purged
	Wait  time.Duration // total time to wait for handlers and outboxes; default 2m
}

// Rebuilt is the state of a rebuild.
type Rebuilt struct {
	Consumer     string    `json:"consumer"`
	Subscription string    `json:"subscription"` // the consumer's owner, which is paused
	Types        []string  `json:"eventTypes"`
	Start        time.Time `json:"start,omitzero"` // time from which events are delivered again; zero means the oldest
	Run          int       `json:"run"`            // number of this rebuild's run; 0 while handlers are still running
	// Done means that no event of an earlier run will be handled: empty the read model, and resume the subscription.
	Done    bool     `json:"done"`
	Waiting []Outbox `json:"waitingFor"` // outboxes that have not applied the rebuild yet
	Purged  []Purge  `json:"purged"`     // purged events after the start, which cannot be delivered again
}

// Errors that [Operator.Rebuild] returns.
var (
	// ErrPurged means that nothing was changed, because events after the start are gone.
	ErrPurged = errors.New("topics: history was purged")
	// ErrUnfinished means that handlers or outboxes took longer than the wait. The subscription stays paused.
	ErrUnfinished = errors.New("topics: the rebuild is not finished")
)

const (
	defaultRebuildWait = 2 * time.Minute
	reportPollInterval = 200 * time.Millisecond
)

// A rebuildRecord identifies a consumer's latest rebuild; see the package's comment. It is stored; keep its JSON.
type rebuildRecord struct {
	From        string    `json:"from"`
	Start       time.Time `json:"start,omitzero"`
	Run         int       `json:"run"`
	PausedUntil time.Time `json:"pausedUntil"`
}

// Rebuild delivers all types that a consumer subscribes to again from a start, in order, and with new ids and keys, so
// that Once handlers run too. It pauses the consumer's subscription, waits for its handlers, and waits until every
// outbox has skipped the consumer's unsettled copies. It leaves the subscription paused: empty the read model, then
// call [mesh.Mesh.ResumeSubscription].
//
// Until the subscription is resumed, a call with the same start continues the same rebuild. So call Rebuild again
// after [ErrUnfinished] or any other error.
func (o Operator) Rebuild(ctx context.Context, consumer string, from mesh.From, opts RebuildOptions) (Rebuilt, error) {
	done := Rebuilt{Consumer: consumer, Waiting: []Outbox{}, Purged: []Purge{}}
	if opts.Wait < 0 {
		return done, check.Errorf("wait", "must be positive, not %s", opts.Wait)
	}
	deadline := time.Now().Add(cmp.Or(opts.Wait, defaultRebuildWait))
	note, err := o.beginRebuild(ctx, &done, from, opts)
	if busy := (*registry.BusyError)(nil); errors.As(err, &busy) {
		return done, fmt.Errorf("%w: %s", ErrUnfinished, busy.Reason)
	}
	if err != nil {
		return done, err
	}
	done.Run, done.Start = note.Run, note.Start
	if err := o.awaitOutboxes(ctx, &done, deadline); err != nil {
		return done, err
	}
	owner, err := o.ownerToPause(ctx, consumer)
	if err == nil && !owner.Paused {
		err = &mesh.ChangeError{Reason: "subscription " + owner.Subscription + " was resumed during the rebuild: run it again"}
	}
	done.Done = err == nil
	return done, err
}

// beginRebuild stops the handlers and increments the subscriber's run number, unless an earlier call has done that.
func (o Operator) beginRebuild(ctx context.Context, done *Rebuilt, from mesh.From, opts RebuildOptions) (note rebuildRecord, err error) {
	consumer, reg := done.Consumer, meshaccess.Engine(o.Mesh).Registry
	if done.Types, err = o.TypesOf(ctx, consumer); err != nil {
		return note, err
	}
	if len(done.Types) == 0 {
		return note, fmt.Errorf("%w: %s subscribes to no type; `jetmesh topics ls` lists the subscribers", ErrNotSubscribed, consumer)
	}
	if done.Start, err = o.start(ctx, consumer, done.Types[0], from); err != nil {
		return note, err
	}
	wanted := rebuildRecord{From: formatFromFlag(from, done.Start), Start: done.Start}
	command := "jetmesh topics rebuild " + consumer + " --from " + wanted.From
	owner, err := o.ownerToPause(ctx, consumer)
	if err != nil {
		return note, err
	}
	done.Subscription = owner.Subscription
	if _, _, err := reg.Checkpoints.Load(ctx, floors.Rebuild.Key(consumer), &note); err != nil {
		return note, err
	}
	interrupted, err := reg.UnfinishedChange(ctx)
	if err != nil {
		return note, err
	}
	if interrupted != command {
		if note.From == wanted.From && owner.Paused && owner.PausedUntil.Equal(note.PausedUntil) {
			return note, o.raiseRun(ctx, consumer, note)
		}
		if err := o.checkHistory(ctx, done, opts.Force); err != nil {
			return note, err
		}
	}
	drain := registry.Drain{Command: command, Subscription: owner.Subscription, Wait: cmp.Or(opts.Wait, defaultRebuildWait), PausedUntil: note.PausedUntil}
	err = reg.Drain(ctx, drain, func(ctx context.Context, pausedUntil time.Time) (err error) {
		if note.From != wanted.From || !note.PausedUntil.Equal(pausedUntil) {
			note, note.PausedUntil = wanted, pausedUntil
			if note.Run, err = o.nextRun(ctx, consumer); err != nil {
				return err
			}
			if err := reg.Checkpoints.Set(ctx, floors.Rebuild.Key(consumer), note); err != nil {
				return err
			}
		}
		return o.raiseRun(ctx, consumer, note)
	})
	return note, err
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

func (o Operator) ownerToPause(ctx context.Context, consumer string) (mesh.Durable, error) {
	owner, found, err := meshaccess.Engine(o.Mesh).Registry.Owner(ctx, consumer)
	if err == nil && !found {
		err = &mesh.ChangeError{Reason: "no subscription owns consumer " + consumer + ", so none can be paused: start one of its processes first"}
	}
	return owner, err
}

func (o Operator) checkHistory(ctx context.Context, done *Rebuilt, force bool) error {
	reports, err := o.store().NamedReports(ctx)
	if err != nil {
		return err
	}
	if len(reports) == 0 {
		return &mesh.ChangeError{Reason: "no outbox has reported on topics: start a relay of this release first"}
	}
	if done.Purged = purgesSince(done.Start, reports, done.Types...); len(done.Purged) == 0 || force {
		return nil
	}
	var texts []string
	for _, p := range done.Purged {
		texts = append(texts, p.String())
	}
	return fmt.Errorf("%w: %s. Nothing was changed: choose a later start, or force the rebuild", ErrPurged, joinFirstFew(texts, "; "))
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
	return run + 1, err
}

// raiseRun stores a rebuild's run number and start in the subscriber, in one write, unless it already has that run.
func (o Operator) raiseRun(ctx context.Context, consumer string, note rebuildRecord) error {
	_, err := o.store().Update(ctx, []string{consumer}, func(s *subscribers.Subscriber) bool {
		if s.Run >= note.Run {
			return false
		}
		s.Run = note.Run
		for _, eventType := range s.Active() {
			s.Change(eventType, subscribers.Topic{Start: note.Start}, o.Mesh.Now())
		}
		return true
	})
	return err
}

// awaitOutboxes waits until every outbox reports that it has applied the rebuild.
func (o Operator) awaitOutboxes(ctx context.Context, done *Rebuilt, deadline time.Time) error {
	for {
		reports, err := o.store().NamedReports(ctx)
		if err != nil {
			return err
		}
		var behind []subscribers.Report
		var names []string
		for _, r := range reports {
			if r.Consumers[done.Consumer].Run < done.Run {
				behind, names = append(behind, r), append(names, r.Name+" ("+r.Source+")")
			}
		}
		done.Purged = purgesSince(done.Start, reports, done.Types...)
		if len(behind) == 0 {
			return nil
		}
		if time.Now().After(deadline) {
			if done.Waiting, err = o.outboxes(ctx, behind); err != nil {
				return err
			}
			return fmt.Errorf("%w: no answer from outbox %s. Each needs an active relay of this release; "+
				"if one is gone for good, run `jetmesh outbox forget`", ErrUnfinished, joinFirstFew(names, ", "))
		}
		if err := retry.Sleep(ctx, reportPollInterval); err != nil {
			return err
		}
	}
}
