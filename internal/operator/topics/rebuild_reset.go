package topics

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/bus"
	"jetmesh/internal/engine/check"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/natsx/roster"
	"jetmesh/internal/retry"
	"jetmesh/mesh"
)

// reset asks the subscriber's processes to empty the read model, and waits for one to do so.
func (o Operator) reset(ctx context.Context, result *Rebuilt, owner meshtype.Durable, from string, force bool, deadline time.Time) error {
	var request subscribers.Reset
	var former string
	err := outlastOutage(ctx, deadline, func() error {
		stored, err := o.store().Get(ctx, result.Consumer)
		if err != nil {
			return err
		}
		request = stored[0].Reset
		former = request.ID
		if continues, err := o.continuesReset(ctx, result, stored[0], from, force); continues || err != nil {
			return err
		}
		if err := o.assessReset(ctx, result, stored[0], owner, force, deadline); err != nil {
			return err
		}
		next, err := o.nextRun(ctx, result.Consumer)
		request = subscribers.Reset{ID: uuid.NewString(), From: from, Start: result.Start, After: next - 1, Until: o.Mesh.Now().Add(subscribers.ResetLifetime).UTC()}
		request.Unforced = !force
		return err
	})
	if err != nil {
		return notBegun(err)
	}
	result.Start = request.Start
	if request.Run > 0 {
		result.Warnings = []string{fmt.Sprintf("The reset that was asked for at %s had finished meanwhile, so nothing was emptied now. To empty the read model again, repeat this.",
			request.AskedAt().Format(time.RFC3339))}
	}
	err = outlastOutage(ctx, deadline, func() error { return o.awaitReset(ctx, result, request, former, deadline) })
	if bus.Unreachable(err) && ctx.Err() == nil {
		return fmt.Errorf("%w: NATS does not answer (%v). The read model may have been emptied, or may be until %s", ErrUnfinished, err, request.Until.Format(time.RFC3339))
	}
	result.Emptied = err == nil && request.Run == 0
	if err == nil && request.Unforced && o.Mesh.Now().Sub(request.AskedAt()) > promptReset {
		o.warnOfLateWrites(ctx, result, deadline)
	}
	return err
}

// promptReset is how long a reset takes that has waited for nothing.
const promptReset = 5 * time.Second

// warnOfLateWrites adds a warning if events were written for the consumer while its reset waited. The reset has
// succeeded, so an error only loses the warning.
func (o Operator) warnOfLateWrites(ctx context.Context, result *Rebuilt, deadline time.Time) {
	counted := Rebuilt{Consumer: result.Consumer, Start: result.Start}
	if _, err := o.survey(ctx, &counted, deadline); err == nil && counted.Written > 0 {
		result.Warnings = append(result.Warnings, fmt.Sprintf("Events were written for %s since the reset was asked for: %d. "+
			"The read model lacks those that were handled before it was emptied.", result.Consumer, counted.Written))
	}
}

// continuesReset reports whether the stored request stands for this call. One that has finished unseen does so only if
// no process has started since, because a deploy may have brought the handler for which the operator asks again.
func (o Operator) continuesReset(ctx context.Context, result *Rebuilt, s subscribers.Subscriber, from string, force bool) (bool, error) {
	request := s.Reset
	switch {
	case request.From != from, request.Told, o.Mesh.Now().After(request.Until):
		return false, nil
	case request.Run == 0:
		return !force || !request.Unforced, nil
	case request.Run < s.Run:
		return false, nil
	}
	processes, err := engine.Of(o.Mesh).Registry.Processes(ctx)
	isNew := func(p roster.Process) bool {
		return p.Subscription(result.Subscription) != nil && p.StartedAt.After(request.AskedAt())
	}
	return !slices.ContainsFunc(processes, isNew), err
}

// assessReset fills in what a reset would lose or repeat, and returns an error if the reset must not go ahead. A reset
// is refused if one of the consumer's processes would not respect it, or if there are warnings and force is false.
func (o Operator) assessReset(ctx context.Context, result *Rebuilt, s subscribers.Subscriber, owner meshtype.Durable, force bool, deadline time.Time) error {
	processes, err := engine.Of(o.Mesh).Registry.Processes(ctx)
	if err != nil {
		return err
	}
	handled, err := handledTypes(processes, result, o.Mesh.Now())
	if err != nil {
		return err
	}
	losses, err := o.lossWarnings(ctx, result, s, handled, deadline)
	if err != nil {
		return err
	}
	repeats, err := o.repeatWarnings(ctx, result, owner)
	if two := roster.DifferentBuilds(processes, owner.Subscription, o.Mesh.Now()); two != nil {
		repeats = append(repeats, "Processes "+strings.Join(two, " and ")+" run different builds, and each would fill a part of the read model: finish the deploy first.")
	}
	switch {
	case owner.Paused && s.AwaitsEmptying():
		repeats = append(repeats, "A rebuild without a reset has paused the subscriber: run `jetmesh subs resume "+owner.Subscription+"` only after `--reset --force`.")
	case owner.Paused:
		repeats = append(repeats, "Subscriber "+owner.Subscription+" is paused, so the read model stays empty until it is resumed.")
	}
	result.Warnings = append(losses, repeats...)
	if err != nil || force || len(result.Warnings) == 0 {
		return err
	}
	return fmt.Errorf("%w. %s Nothing was changed", ErrUnsafe, strings.Join(result.Warnings, " "))
}

// handledTypes returns the event types that the consumer's processes handle. It returns an error if no process runs the
// consumer, or if [roster.CheckReadModel] or [roster.CheckRefill] refuses them.
func handledTypes(processes []roster.Process, result *Rebuilt, now time.Time) (types []string, err error) {
	err = cmp.Or(roster.CheckReadModel(processes, result.Subscription, result.Consumer),
		roster.CheckRefill(processes, result.Subscription, result.Consumer, result.Types, now))
	if err != nil {
		return nil, &mesh.ChangeError{Reason: err.Error()}
	}
	for _, p := range processes {
		if s := p.Subscription(result.Subscription); s != nil {
			types = append(types, s.Routes[result.Consumer]...)
		}
	}
	if len(types) == 0 {
		return nil, &mesh.ChangeError{Reason: "no process runs " + result.Consumer + ", so none can empty its read model: start one first"}
	}
	slices.Sort(types)
	return slices.Compact(types), nil
}

// awaitReset stores a reset request and waits until a process has carried it out. The request replaces the earlier
// request whose id is former. If NATS loses the request, awaitReset stores it again.
func (o Operator) awaitReset(ctx context.Context, result *Rebuilt, request subscribers.Reset, former string, deadline time.Time) error {
	for {
		stored, err := o.store().Update(ctx, []string{result.Consumer}, func(s *subscribers.Subscriber) bool {
			if s.Reset.ID == request.ID && s.Reset.Run > 0 {
				s.Reset.Told = true
				return true
			}
			missing := s.Reset.ID != request.ID && (s.Reset.ID == "" || s.Reset.ID == former)
			if missing {
				s.Reset = request
			}
			return missing
		})
		if err != nil {
			return err
		}
		current := stored[0].Reset
		until := request.Until.Format(time.RFC3339)
		result.Run = current.Run
		// An error from before this call may have been fixed, and one of a lock may end by itself.
		failsNow := !current.Blocked && (current.Error != request.Error || current.FailedAt.After(request.FailedAt))
		switch {
		case current.ID != request.ID:
			return &mesh.ChangeError{Reason: "somebody else has begun a rebuild of " + result.Consumer + " from " + current.From}
		case current.Run > 0:
			return nil
		case current.IsCancelled() && !current.Committing:
			return &mesh.ChangeError{Reason: "somebody has called off the reset of " + result.Consumer}
		case current.Error != "" && (failsNow || time.Now().After(deadline)):
			return fmt.Errorf("%w: its processes keep trying until %s. The latest error: %s", ErrUnfinished, until, current.Error)
		case time.Now().After(deadline):
			return fmt.Errorf("%w: a process empties the read model once its handlers have returned, if that is before %s", ErrUnfinished, until)
		}
		if err := retry.Sleep(ctx, reportPollInterval); err != nil {
			return err
		}
	}
}

// CancelReset calls off a reset that has not emptied the read model yet. A process that is emptying it rolls back. If
// no reset waits, or it is too late, the error is a [mesh.ChangeError].
func (o Operator) CancelReset(ctx context.Context, consumer string) error {
	if err := check.Consumer(consumer); err != nil {
		return err
	}
	if _, err := o.Mesh.Events(ctx); err != nil { // the reply syncs the mesh's clock with the server
		return err
	}
	stored, err := o.store().Update(ctx, []string{consumer}, func(s *subscribers.Subscriber) bool {
		waits := s.Reset.ID != "" && s.Reset.Run == 0 && !s.Reset.IsCancelled()
		if waits {
			s.Reset.Cancel(o.Mesh.Now())
		}
		return waits
	})
	if err != nil {
		return err
	}
	switch request := stored[0].Reset; {
	case request.ID == "":
		return &mesh.ChangeError{Reason: "no reset of " + consumer + " waits; a rebuild by hand cannot be called off"}
	case request.Run > 0:
		return &mesh.ChangeError{Reason: fmt.Sprintf("no reset of %s waits: the latest has emptied the read model, for run %d", consumer, request.Run)}
	case request.Committing:
		return &mesh.ChangeError{Reason: "a process had begun to commit the reset of " + consumer + ", so the read model may be empty and fill again. No process tries again"}
	}
	return nil
}
