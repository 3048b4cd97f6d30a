package registry

import (
	"context"
	"errors"
	"strings"
	"time"

	"jetmesh/internal/engine/meshtype"
	"jetmesh/mesh"
)

// A Drain describes a command that needs a subscription to be paused, with none of its handlers running.
type Drain struct {
	Command      string // the command line that resumes the work after a crash
	Subscription string
	Wait         time.Duration // how long to wait for running handlers
	// PausedUntil is the pause that an earlier call left. It is kept if it is still in force; any other pause is
	// replaced. So the end of the pause tells whether the subscription was resumed between two calls.
	PausedUntil time.Time
}

// A BusyError says that a drained subscription is paused, but that its handlers may still run.
type BusyError struct{ Reason string }

func (e *BusyError) Error() string { return "mesh: " + e.Reason }

// Drain pauses a subscription for as long as possible, waits for its handlers, and then calls stopped with the end of
// the pause. The subscription stays paused, also after an error.
func (reg *Registry) Drain(ctx context.Context, d Drain, stopped func(ctx context.Context, pausedUntil time.Time) error) error {
	return reg.runChange(ctx, d.Command, func(ctx context.Context, j *changeJournal) error {
		s, err := reg.Subscription(ctx, d.Subscription)
		if err != nil {
			return err
		}
		if s.Durable == nil {
			return refuseChange("subscriber %s has no durable: start one of its processes first", s.Name)
		}
		if _, noted := j.Pauses[s.Name]; !noted {
			j.Pauses[s.Name] = reg.bus.Now().Add(meshtype.MaxPause).UTC()
			if s.Durable.Paused && s.Durable.PausedUntil.Equal(d.PausedUntil) {
				j.Pauses[s.Name] = d.PausedUntil
			}
		}
		if err := reg.halt(ctx, j, s); err != nil {
			return err
		}
		_, err = reg.awaitStopped(ctx, s.Durable, d.Wait, true)
		if refusal := (*mesh.ChangeError)(nil); errors.As(err, &refusal) {
			// The subscription stays paused, so correct the message.
			return &BusyError{strings.Replace(refusal.Reason, "nothing was changed; ", "", 1)}
		}
		if err != nil {
			return err
		}
		return stopped(ctx, j.Pauses[s.Name])
	})
}
