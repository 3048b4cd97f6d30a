package saga_test

import (
	"errors"
	"fmt"
	"testing"

	"jetmesh/saga"
)

func TestFailedUndoIsNoRefusal(t *testing.T) {
	t.Parallel()
	left := func(cause, undo error) error {
		return &saga.CompensationError{Cause: cause, Failed: []error{&saga.FailedCompensation{Err: undo}}}
	}
	refused := saga.NotApplied(errors.New("no"))
	for i, c := range []struct {
		err  error
		want bool
	}{
		{left(errSave, refused), false},
		{left(errSave, saga.ErrCompensated), false},
		{fmt.Errorf("sell: %w", left(left(errSave, refused), errSave)), false},
		{left(refused, errSave), true},
		{saga.NotApplied(left(errSave, errSave)), true},
		{errors.Join(left(errSave, errSave), refused), true},
	} {
		if got := saga.IsNotApplied(c.err); got != c.want {
			t.Errorf("case %d: IsNotApplied(%v) = %v", i+1, c.err, got)
		}
	}
}
