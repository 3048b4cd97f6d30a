//go:build full

package saga_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/rs/zerolog"

	"jetmesh/internal/obs/advice"
	"jetmesh/mesh"
	"jetmesh/saga"
)

func only[R, T any](act saga.Action[*order, R, T]) func(*saga.Config) {
	return func(c *saga.Config) { c.Actions = saga.Actions{act} }
}

// undoAs runs one pass of a program whose action has the types R and T, and returns the step's state and error.
func undoAs[R, T any](s *shop) string {
	s.expire()
	must(s.executor(only(idle[*order, R, T](s.act.Code))).Relay().RunOnce(s.t.Context()))
	return query[string](s.world, `select concat_ws(': ', state, error) from mesh.saga_step order by saga_id desc limit 1`)
}

func TestUndoWithARenamedFieldFails(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	leave := func() {
		expectError(t, "Execute", saga.Execute(t.Context(), s.executor(), s.order("save", undoFails).command()), "not undone")
	}
	expect := func(what, got, state, says string) {
		t.Helper()
		if !strings.HasPrefix(got, state) || !strings.Contains(got, says) {
			t.Errorf("%s: the step is %s, want %s with %q", what, got, state, says)
		}
	}
	type optional struct {
		Kind string `json:",omitempty"`
	}
	leave()
	expect("renamed", undoAs[struct{ Kind string }, answer](s), saga.StepFailed, `"Mode"`)
	expect("renamed and optional", undoAs[optional, answer](s), saga.StepFailed, `"Mode"`)
	expect("renamed in the answer", undoAs[thing, struct{ Receipt string }](s), saga.StepFailed, `"Ref"`)
	expect("added", undoAs[struct{ Mode, Kind string }, answer](s), saga.StepCompensated, "")
	leave()
	expect("removed", undoAs[struct{}, struct{}](s), saga.StepCompensated, "")
	leave()
	s.exec(`update mesh.saga_step set request = '{"Mode": ""}'`)
	expect("renamed while empty", undoAs[struct{ Kind string }, answer](s), saga.StepCompensated, "")
}

func TestValueThatAnUndoWouldLackIsNamed(t *testing.T) {
	t.Parallel()
	type debit struct {
		Who   string
		cents int
		token string `json:"-"`
	}
	type receipt struct {
		Bank   string
		number int
	}
	s := newShop(t)
	act := idle[*order, debit, receipt](fmt.Sprintf("debit-%p", s)) // a process warns once for each code
	act.Forward = func(_ context.Context, _ saga.Key, _ *order, d debit) (receipt, error) {
		return receipt{number: d.cents}, nil
	}
	var log strings.Builder
	x := s.executor(inMemory, only(act), func(c *saga.Config) { c.Logger = zerolog.New(&log) })
	inKit := (&advice.Test{Log: zerolog.New(&log)}).Context(t.Context())
	for _, c := range []struct {
		ctx             context.Context
		cents, warnings int
	}{{t.Context(), 900, 0}, {inKit, 0, 0}, {inKit, 900, 1}, {inKit, 900, 1}} {
		o := new(order)
		o.Require(debit{"ann", c.cents, "secret"})
		if err := saga.Execute(c.ctx, x, saga.Work[*order]{Aggregate: o, Save: saveNothing[*order]}); err != nil {
			t.Fatal(err)
		}
		for _, field := range []string{"debit.cents", "receipt.number"} {
			if n := strings.Count(log.String(), field); n != c.warnings {
				t.Errorf("%d cents: %d warnings of %s, want %d: %s", c.cents, n, field, c.warnings, &log)
			}
		}
	}
}

func TestRelayUndoesWithTheListedHeaders(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	listing := func(c *saga.Config) { c.ContextHeaders = []string{"tenant"} }
	x := s.executor(listing)
	as := func(tenant string) context.Context {
		return mesh.WithHeader(mesh.WithHeader(t.Context(), "unlisted", "!"), "tenant", tenant)
	}
	for tenant, w := range map[string]saga.Work[*order]{
		"acme": s.request("", "save", undoFails), "bolt": s.request("a", "save", undoFails),
		"core": s.request("a", "rule", undoFails), "": s.request("", "save", undoFails),
	} {
		expectError(t, tenant, saga.Execute(as(tenant), x, w), "not undone")
	}
	var got []string
	s.act.Compensate = func(ctx context.Context, _ saga.Key, _ thing, _ *answer) error {
		got = append(got, mesh.Header(ctx, "tenant")+mesh.Header(ctx, "unlisted"))
		return nil
	}
	s.toTheEnd(s.executor(func(c *saga.Config) { c.Relay.Concurrency = 1 }).Relay())
	slices.Sort(got)
	if want := []string{"", "acme", "bolt", "core"}; !slices.Equal(got, want) {
		t.Errorf("undone for %q, want %q", got, want)
	}

	first := s.request("b", "", ok)
	first.Result = nil
	if err := saga.Execute(as("acme"), x, first); err != nil {
		t.Fatal(err)
	}
	expectError(t, "a repeat, which must not take the headers for the result", saga.Execute(as("acme"), x, s.request("b", "", ok)), "stored no result")
}

func TestLookupThatCannotConnectCancelsNoUndo(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	s.act.Lookup = func(context.Context, saga.Key, thing) (answer, error) {
		return answer{}, saga.NotApplied(fmt.Errorf("ask the bank: %w", &net.OpError{Op: "dial", Err: errAway}))
	}
	expectError(t, "Execute", saga.Execute(t.Context(), s.executor(), s.order("", lost).command()), "not undone")
	s.act.Lookup = func(context.Context, saga.Key, thing) (answer, error) { return answer{"found"}, nil }
	s.toTheEnd(s.executor().Relay())
	s.expectCalls("the bank is back", 1, 1)
}

func TestRefusalJoinedWithAnotherErrorIsUndone(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	refused := saga.NotApplied(errAway)
	for _, c := range []struct {
		err    error
		undone int64
	}{
		{errors.Join(context.DeadlineExceeded, refused), 1},
		{fmt.Errorf("charge: %w", errors.Join(refused, context.DeadlineExceeded)), 1},
		{errors.Join(refused, fmt.Errorf("again: %w", saga.ErrCompensated)), 0},
		{saga.NotApplied(errors.Join(errAway, errSave)), 0},
	} {
		s.act.Forward = func(context.Context, saga.Key, *order, thing) (answer, error) { return answer{}, c.err }
		expectError(t, "Execute", saga.Execute(t.Context(), s.executor(), s.order("", ok).command()), c.err.Error())
		s.expectCalls(c.err.Error(), 0, c.undone)
	}

	s.act.Forward = func(ctx context.Context, key saga.Key, _ *order, _ thing) (answer, error) {
		return answer{}, saga.Participant{DB: s.pool}.Forward(ctx, key.String(), func(pgx.Tx) error { return errAway })
	}
	expectError(t, "Execute", saga.Execute(t.Context(), s.executor(), s.order("", ok).command()), errAway.Error())
	s.expectCalls("a participant's refusal", 0, 0)
}
