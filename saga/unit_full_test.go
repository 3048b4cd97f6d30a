//go:build full

package saga_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"jetmesh/mesh"
	"jetmesh/saga"
)

// What an aggregate collected before something failed is gone, so that it can be used again.
func TestNothingCollectedOutlivesAFailure(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	x := w.executor()
	for name, fail := range map[string]func(cmd *saga.Work[*order], failing func(*order) error){
		"logic": func(cmd *saga.Work[*order], failing func(*order) error) {
			cmd.Logic = func(_ context.Context, o *order) error { return failing(o) }
		},
		"rules": func(cmd *saga.Work[*order], failing func(*order) error) {
			cmd.Rules = func(_ context.Context, o *order) error { return failing(o) }
		},
		"save": func(cmd *saga.Work[*order], failing func(*order) error) {
			cmd.Save = func(_ context.Context, _ pgx.Tx, o *order) error { return failing(o) }
		},
	} {
		o := w.order("")
		cmd := o.command()
		fail(&cmd, func(o *order) error {
			o.Raise(mesh.Event{Consumer: "orders", Type: "order.placed"})
			o.Require(thing{ok})
			return errSave
		})
		if err := saga.Execute(t.Context(), x, cmd); err != errSave {
			t.Errorf("%s: Execute = %v, want errSave", name, err)
		}
		if events, requirements := o.TakeChanges(); len(events)+len(requirements) > 0 {
			t.Errorf("%s failed, and the aggregate kept %v and %v", name, events, requirements)
		}
	}
}

// A dry-run says which rules are broken, and leaves no trace.
func TestDryRunLeavesNoTrace(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	for _, c := range []struct {
		fail string
		ok   bool
		err  string
	}{{"", true, ""}, {"rule", false, ""}, {"error", false, "away"}} {
		o := w.order(c.fail, ok, ok)
		v, err := saga.DryRun(t.Context(), func(context.Context) (saga.Work[*order], error) {
			cmd := o.command()
			cmd.Save = func(context.Context, pgx.Tx, *order) error {
				t.Error("invariant dry-run-has-no-effect: a dry-run saved")
				return nil
			}
			if c.fail == "error" {
				cmd.Rules = func(context.Context, *order) error {
					return errors.Join(ruleBig, errors.New("the list of rules is away"))
				}
			}
			return cmd, nil
		})
		if c.err != "" {
			if err == nil || !strings.Contains(err.Error(), c.err) {
				t.Errorf("fail %q: got %v, want an error containing %q", c.fail, err, c.err)
			}
			continue
		}
		if err != nil || v.OK() != c.ok || len(v.Requirements) != 2 {
			t.Errorf("fail %q: DryRun = %+v, %v; want OK %v and 2 requirements", c.fail, v, err, c.ok)
		}
		if !c.ok && (len(v.Broken) != 1 || v.Broken[0] != ruleBig) {
			t.Errorf("fail %q: verdict = %+v, want only ruleBig broken", c.fail, v)
		}
		if events, requirements := o.TakeChanges(); len(events)+len(requirements) > 0 {
			t.Error("invariant dry-run-has-no-effect: the aggregate kept what it collected")
		}
		checked("dry-run-has-no-effect")
	}
	for _, table := range []string{"mesh.saga", "mesh.saga_step", "mesh.outbox", "orders"} {
		if n := query[int](w, `select count(*)::int from `+table); n != 0 {
			t.Errorf("invariant dry-run-has-no-effect: %s has %d rows, want none", table, n)
		}
	}
	if len(w.part.journal) > 0 {
		t.Error("invariant dry-run-has-no-effect: the participant was called")
	}
	failing := errors.New("no such order")
	if _, err := saga.DryRun(t.Context(), func(context.Context) (c saga.Work[*order], err error) { return c, failing }); err != failing {
		t.Error(err)
	}
}

// What is wrong with a registration, or with a requirement, is said at once and loudly.
func TestRegistryRejectsInvalidActionsAndRequirements(t *testing.T) {
	t.Parallel()
	good := saga.Action[*order, thing, answer]{
		Code:       "get-thing",
		Forward:    func(context.Context, saga.Key, *order, thing) (a answer, err error) { return a, err },
		Compensate: func(context.Context, saga.Key, thing, *answer) error { return nil },
	}
	reg := new(saga.Registry)
	if err := saga.Register(reg, good); err != nil {
		t.Fatal(err)
	}
	type other struct{ N int }
	otherAction := saga.Action[*order, other, answer]{
		Code:       "get-thing",
		Forward:    func(context.Context, saga.Key, *order, other) (a answer, err error) { return a, err },
		Compensate: func(context.Context, saga.Key, other, *answer) error { return nil },
	}
	refused := func(what string, err error, says string) {
		t.Helper()
		if err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("%s: got %v, want an error containing %q", what, err, says)
		}
	}
	refused("a code twice", saga.Register(reg, otherAction), "the code is taken")
	same := good
	same.Code = "again"
	refused("a type twice", saga.Register(reg, same), `"get-thing" fulfils`)
	refused("no functions", saga.Register(reg, saga.Action[*order, other, answer]{Code: "none"}), "Forward is missing\nCompensate is missing")
	refused("an interface", saga.Register(reg, saga.Action[*order, any, answer]{Code: "any"}), "must not be an interface")
	otherAction.Code = "tries"
	otherAction.Retry.Tries = 1000
	refused("too many tries", saga.Register(reg, otherAction), "Retry.Tries")

	w := newWorld(t)
	o := w.order("")
	c := o.command()
	c.Logic = func(_ context.Context, o *order) error { o.Require(other{1}); return nil }
	refused("no action", saga.Execute(t.Context(), w.executor(), c), "no action is registered for requirements of type saga_test.other")
	type stranger struct{ saga.AggregateRoot }
	s := saga.Work[*stranger]{
		Aggregate: new(stranger),
		Logic:     func(_ context.Context, s *stranger) error { s.Require(thing{ok}); return nil },
		Save:      func(context.Context, pgx.Tx, *stranger) error { return nil },
	}
	refused("a wrong aggregate", saga.Execute(t.Context(), w.executor(), s), "is for aggregates of type *saga_test.order")
	refused("no Save", saga.Execute(t.Context(), w.executor(), saga.Work[*order]{Aggregate: o}), "no Save")
	_, err := saga.New(saga.Config{Schema: "No", Lease: 1})
	refused("a wrong Config", err, "Pool is missing\nLease must be at least 1 s\n")
	_, err = saga.NewRelay(saga.RelayConfig{DeadConsumer: "a b"})
	refused("a wrong RelayConfig", err, "DeadConsumer")
}

// What Save requires comes too late, and is refused.
func TestRequirementAddedInSaveIsRefused(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	x := w.executor()
	o := w.order("", ok)
	cmd := o.command()
	cmd.Save = func(ctx context.Context, tx pgx.Tx, o *order) error {
		o.Require(thing{ok})
		return o.save(ctx, tx, o)
	}
	if err := saga.Execute(t.Context(), x, cmd); err == nil || !strings.Contains(err.Error(), "required after the actions") {
		t.Errorf("Require in Save: %v, want an error that it was required after the actions", err)
	}
	w.check(o, toldOriginal)
}
