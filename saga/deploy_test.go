//go:build full

package saga_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"jetmesh/outbox"
	"jetmesh/saga"
)

type (
	debitWithMemo struct {
		Memo    string
		Voucher string `json:",omitempty"`
	}
	debitWithoutMemo struct {
		Voucher string `json:",omitempty"`
	}
)

// oweUndo leaves a saga whose steps are not undone yet.
func oweUndo[R any](s *shop, id string, requests ...R) {
	act := idle[*order, R, answer](s.act.Code)
	act.Retry.Tries = 1
	act.Compensate = func(context.Context, saga.Key, R, *answer) error { return errAway }
	o := new(order)
	for _, request := range requests {
		o.Require(request)
	}
	work := saga.Work[*order]{ID: id, Request: "ada", Aggregate: o, Save: func(context.Context, pgx.Tx, *order) error { return errSave }}
	if err := saga.Execute(s.t.Context(), s.executor(only(act)), work); !errors.As(err, new(*saga.CompensationError)) {
		s.t.Fatalf("got %v, want a failed undo", err)
	}
}

func TestUndoGoesOnAfterAFieldWasRemoved(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	for _, id := range []string{"", "request"} {
		oweUndo(s, id, debitWithMemo{Memo: "first"}, debitWithMemo{Memo: "second"})
	}
	undoAs[debitWithoutMemo, answer](s)
	if n := query[int](s.world, `select count(*) from mesh.saga_step where state = 'COMPENSATED'`); n != 4 {
		t.Errorf("%d steps are undone, want 4", n)
	}
}

func TestNewBoolIsARenameOnlyOfABool(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	oweUndo(s, "", debitWithMemo{Memo: "text"})
	if got := undoAs[struct{ Urgent bool }, answer](s); !strings.HasPrefix(got, saga.StepCompensated) {
		t.Errorf("in place of a text: the step is %s", got)
	}
	oweUndo(s, "", struct{ Rush bool }{true})
	if got := undoAs[struct{ Urgent bool }, answer](s); !strings.Contains(got, `"Rush"`) {
		t.Errorf("in place of a bool: the step is %s", got)
	}
}

func TestStepFromBeforeTheMigrationForBlankFieldsKeepsItsCheck(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	conn := must(pgx.Connect(t.Context(), s.url))
	defer conn.Close(context.Background())
	oweUndo(s, "", debitWithMemo{Memo: "text"})
	if err := outbox.DefaultSchema.MigrateDown(t.Context(), conn, 37, false); err != nil {
		t.Fatal(err)
	}
	if err := outbox.Migrate(t.Context(), conn); err != nil {
		t.Fatal(err)
	}
	if got := undoAs[debitWithoutMemo, answer](s); !strings.Contains(got, `"Memo"`) {
		t.Errorf("without the field: the step is %s", got)
	}
	if got := undoAs[debitWithMemo, answer](s); !strings.HasPrefix(got, saga.StepCompensated) {
		t.Errorf("with the field: the step is %s", got)
	}
}
