//go:build full

package saga_test

import (
	"context"
	"testing"

	"github.com/jackc/pgx/v5"

	"jetmesh/saga"
)

var (
	_                          = saga.Detail{StepList: []saga.StepInfo{}}
	_                          = saga.Dead{Steps: []saga.DeadStep{}}
	_ *saga.FailedCompensation = new(saga.StepError)
)

func TestDeprecatedNamesWork(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	type cart struct{ saga.Changes }
	err := saga.Execute(t.Context(), s.executor(), saga.Command[*cart]{
		Aggregate: &cart{Changes: saga.Changes{}},
		Save: func(ctx context.Context, tx pgx.Tx, _ *cart) error {
			return saga.Changed(tx.Exec(ctx, `delete from orders`))
		},
	})
	if err != saga.ErrConflict || saga.ErrChanged != saga.ErrStaleDecision {
		t.Errorf("Changed = %v and ErrChanged = %v, want ErrConflict and ErrStaleDecision", err, saga.ErrChanged)
	}
}
