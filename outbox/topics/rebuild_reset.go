package topics

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"

	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/natsx/roster"
	"jetmesh/internal/private/meshaccess"
	"jetmesh/internal/retry"
	"jetmesh/mesh"
)

// resetLifetime is how long processes act on a request. It outlasts a handler's default Timeout.
const resetLifetime = 15 * time.Minute

// reset asks the subscriber's processes to empty the read model, and waits for one to do so.
func (o Operator) reset(ctx context.Context, done *Rebuilt, owner mesh.Durable, from string, force bool, deadline time.Time) error {
	stored, err := o.store().Get(ctx, done.Consumer)
	if err != nil {
		return err
	}
	request := stored[0].Reset
	if request.From != from || request.Told || o.Mesh.Now().After(request.Until) || request.Run > 0 && request.Run < stored[0].Run {
		if err := o.checkReset(ctx, done, stored[0], owner, force, deadline); err != nil {
			return err
		}
		next, err := o.nextRun(ctx, done.Consumer)
		if err != nil {
			return err
		}
		request = subscribers.Reset{ID: uuid.NewString(), From: from, Start: done.Start, After: next - 1, Until: o.Mesh.Now().Add(resetLifetime).UTC()}
	}
	done.Start = request.Start
	return o.awaitReset(ctx, done, request, stored[0].Reset.ID, deadline)
}

// checkReset refuses a reset that not every process would respect, and without force one that has warnings.
func (o Operator) checkReset(ctx context.Context, done *Rebuilt, s subscribers.Subscriber, owner mesh.Durable, force bool, deadline time.Time) error {
	handled, err := o.checkProcesses(ctx, done)
	if err != nil {
		return err
	}
	losses, err := o.lossWarnings(ctx, done, s, handled, deadline)
	if err != nil {
		return err
	}
	repeats, err := o.repeatWarnings(ctx, done, owner)
	if owner.Paused {
		repeats = append(repeats, "Subscription "+owner.Subscription+" is paused, so the read model stays empty until it is resumed.")
	}
	done.Warnings = append(losses, repeats...)
	if err != nil || force || len(done.Warnings) == 0 {
		return err
	}
	return fmt.Errorf("%w. %s Nothing was changed", ErrUnsafe, strings.Join(done.Warnings, " "))
}

// checkProcesses returns the types that the consumer's processes handle.
func (o Operator) checkProcesses(ctx context.Context, done *Rebuilt) (types []string, err error) {
	processes, err := meshaccess.Engine(o.Mesh).Registry.Processes(ctx)
	if err != nil {
		return nil, err
	}
	if err := roster.CheckReadModel(processes, done.Subscription, done.Consumer); err != nil {
		return nil, &mesh.ChangeError{Reason: err.Error()}
	}
	for _, p := range processes {
		if s := p.Subscription(done.Subscription); s != nil {
			types = append(types, s.Routes[done.Consumer]...)
		}
	}
	if len(types) == 0 {
		return nil, &mesh.ChangeError{Reason: "no process runs " + done.Consumer + ", so none can empty its read model: start one first"}
	}
	slices.Sort(types)
	return slices.Compact(types), nil
}

// awaitReset stores a request in place of the one with the id former, and again if NATS loses it.
func (o Operator) awaitReset(ctx context.Context, done *Rebuilt, request subscribers.Reset, former string, deadline time.Time) error {
	for {
		stored, err := o.store().Update(ctx, []string{done.Consumer}, func(s *subscribers.Subscriber) bool {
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
		now, until := stored[0].Reset, request.Until.Format(time.RFC3339)
		done.Run = now.Run
		switch {
		case now.ID != request.ID:
			return &mesh.ChangeError{Reason: "somebody else has begun a rebuild of " + done.Consumer + " from " + now.From}
		case now.Run > 0:
			return nil
		case now.Error != "":
			return fmt.Errorf("%w: its processes keep trying until %s. The latest error: %s", ErrUnfinished, until, now.Error)
		case time.Now().After(deadline):
			return fmt.Errorf("%w: a process empties the read model once its handlers have returned, if that is before %s", ErrUnfinished, until)
		}
		if err := retry.Sleep(ctx, reportPollInterval); err != nil {
			return err
		}
	}
}
