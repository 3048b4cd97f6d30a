package command

import (
	"context"
	"errors"
	"fmt"

	"golang.org/x/sync/errgroup"

	"jetmesh/mesh"
)

// A Target is a command about which something is to be decided.
type Target struct {
	ID     string
	Status string // that it had when it was chosen: with another one it is refused; "": whatever it has
}

// decisionsAtOnce bounds the decisions of one call that are under way.
const decisionsAtOnce = 16

// ReplayMany is [Commands.Replay] for many; the answer has an error, or nil, for each target. With an [Action.ID] a call may be
// repeated after a fault or a crash: a command that it has replayed before is not replayed again, and is no error.
func (c Commands) ReplayMany(ctx context.Context, targets []Target, a Action) []error {
	return c.DecideMany(ctx, OpReplay, targets, a)
}

// DecideMany is [Commands.ReplayMany] for any of [OpReplay], [OpSkip], [OpFail] and [OpSucceed].
func (c Commands) DecideMany(ctx context.Context, op string, targets []Target, a Action) []error {
	errs := make([]error, len(targets))
	var doing errgroup.Group
	doing.SetLimit(decisionsAtOnce)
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
		if _, _, err := c.do(ctx, op, t.ID, a); !errors.Is(err, ErrConflict) {
			return err
		}
	}
	return fmt.Errorf("command: cannot %s command %s: %w", op, t.ID, ErrConflict)
}

// Refused reports whether an error of a decision says that the command does not allow it, or is none.
func Refused(err error) bool {
	state, field := (*StateError)(nil), (*mesh.FieldError)(nil)
	return errors.Is(err, ErrNotFound) || errors.As(err, &state) || errors.As(err, &field)
}
