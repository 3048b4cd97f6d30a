package command

import (
	"context"
	"errors"
	"fmt"

	"golang.org/x/sync/errgroup"

	"jetmesh/mesh"
)

// A Target is a command selected for a bulk decision.
type Target struct {
	ID     string
	Status string // the decision is refused if the command no longer has this status; "" matches any
}

// decisionConcurrency limits the concurrent decisions of one call of DecideMany.
const decisionConcurrency = 16

// ReplayMany calls [Commands.Replay] for each target, and returns an error or nil for each. With an [Action.ID], the
// call is safe to repeat after an error or a crash: commands that it has already replayed are left alone, without an
// error.
func (c Commands) ReplayMany(ctx context.Context, targets []Target, a Action) []error {
	return c.DecideMany(ctx, OpReplay, targets, a)
}

// DecideMany is [Commands.ReplayMany] for any of [OpReplay], [OpSkip], [OpFail] and [OpSucceed].
func (c Commands) DecideMany(ctx context.Context, op string, targets []Target, a Action) []error {
	errs := make([]error, len(targets))
	var doing errgroup.Group
	doing.SetLimit(decisionConcurrency)
	for i, t := range targets {
		doing.Go(func() error {
			errs[i] = c.decideTarget(ctx, op, t, a)
			return nil
		})
	}
	doing.Wait()
	return errs
}

func (c Commands) decideTarget(ctx context.Context, op string, t Target, a Action) error {
	for range 10 {
		cmd, revision, err := c.Get(ctx, t.ID)
		switch {
		case err != nil:
			return err
		case a.ID != "" && cmd.DecisionID == a.ID:
			return nil
		case t.Status != "" && cmd.Status != t.Status:
			return &StateError{Op: op, CommandID: t.ID, Status: cmd.Status}
		}
		a.Revision = revision
		if _, _, err := c.applyDecision(ctx, op, t.ID, a); !errors.Is(err, ErrConflict) {
			return err
		}
	}
	return fmt.Errorf("command: cannot %s command %s: %w", op, t.ID, ErrConflict)
}

// Refused reports whether a decision failed because the command does not exist, its state does not allow the decision,
// or the action is invalid.
func Refused(err error) bool {
	state, field := (*StateError)(nil), (*mesh.FieldError)(nil)
	return errors.Is(err, ErrNotFound) || errors.As(err, &state) || errors.As(err, &field)
}
