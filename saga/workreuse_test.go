//go:build full

package saga_test

import (
	"context"
	"errors"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/rs/zerolog"

	"jetmesh/internal/lab/testkit/logtest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/obs/advice"
	"jetmesh/saga"
)

func saveNothing[A any](context.Context, pgx.Tx, A) error { return nil }

func TestRetryWithoutTheDroppedChangesIsRefused(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	x := s.executor()
	cancelled, cancel := context.WithCancel(t.Context())
	cancel()
	var failure error
	work := func(o *order, id string) saga.Work[*order] {
		return saga.Work[*order]{Name: "sell", ID: id, Request: "ada", Aggregate: o, Save: func(context.Context, pgx.Tx, *order) error { return failure }}
	}

	o := new(order)
	o.Require(thing{ok})
	failure = errSave
	expectError(t, "the first try", saga.Execute(t.Context(), x, work(o, "a")), errSave.Error())
	s.expectCalls("the first try", 1, 1)
	failure = nil
	if err := saga.Execute(t.Context(), x, work(o, "a")); !errors.As(err, new(*saga.RepeatedError)) {
		t.Errorf("the same ID got %v, want a RepeatedError", err)
	}
	for range 2 {
		expectError(t, "a new ID", saga.Execute(t.Context(), x, work(o, "b")), "load it again")
	}
	o.Require(thing{ok})
	if err := errors.Join(saga.Execute(t.Context(), x, work(o, "c")), saga.Execute(t.Context(), x, work(o, "d"))); err != nil {
		t.Errorf("after a new Require: %v", err)
	}
	s.expectCalls("a new Require", 1, 0)

	o = new(order)
	o.Raise(meshtest.Event("orders"))
	expectError(t, "a cancelled context", saga.Execute(cancelled, x, work(o, "e")), "canceled")
	expectError(t, "a dropped event", saga.Execute(t.Context(), x, work(o, "e")), "load it again")

	o = new(order)
	o.Require(thing{ok})
	must(saga.DryRun(t.Context(), func(context.Context) (saga.Work[*order], error) { return work(o, ""), nil }))
	expectError(t, "after a dry run", saga.Execute(t.Context(), x, work(o, "")), "load it again")

	once := work(new(order), "")
	once.Logic = func(_ context.Context, o *order) error {
		if len(o.answers) == 0 {
			o.Require(thing{ok})
		}
		return nil
	}
	failure = errSave
	expectError(t, "the first try of Logic", saga.Execute(t.Context(), x, once), errSave.Error())
	failure = nil
	expectError(t, "Logic that trusts an undone answer", saga.Execute(t.Context(), x, once), "load it again")
}

func TestWorkThatLacksDroppedChangesIsWarnedOf(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	event := meshtest.Event("orders")
	for _, c := range []struct {
		what, first, second string
		things, events      int // that the second work queues; the first has two things and an event
		lacks               string
	}{
		{"all again", "sell", "sell", 2, 1, ""},
		{"all again, under another name", "sell", "fallback", 2, 1, ""},
		{"only the refused call", "sell", "sell", 1, 1, "thing"},
		{"no event", "sell", "sell", 2, 0, event.Type},
		{"another name", "sell", "fallback", 0, 0, "thing"},
		{"no name", "", "", 0, 0, "thing"},
	} {
		var log logtest.Log
		x := s.executor(func(c *saga.Config) { c.Logger = zerolog.New(&log) })
		o := new(order)
		o.Require(thing{ok}, thing{refuse})
		o.Raise(event)
		expectError(t, c.what, saga.Execute(t.Context(), x, saga.Work[*order]{Name: c.first, Aggregate: o, Save: saveNothing[*order]}), errAway.Error())
		logic := func(_ context.Context, o *order) error {
			for range c.things {
				o.Require(thing{ok})
			}
			for range c.events {
				o.Raise(event)
			}
			return nil
		}
		inKit := (&advice.Test{Log: zerolog.New(&log)}).Context(t.Context())
		if err := saga.Execute(inKit, x, saga.Work[*order]{Name: c.second, Aggregate: o, Logic: logic, Save: saveNothing[*order]}); err != nil {
			t.Errorf("%s: %v", c.what, err)
		}
		if warned := log.Has(`"warn"`, "load it again", c.lacks); warned != (c.lacks != "") {
			t.Errorf("%s: got the log %s, want a warning only of %q", c.what, log.String(), c.lacks)
		}
	}
}

func TestWorkThatRecordsAFailureGetsNoAdviceInProduction(t *testing.T) {
	t.Parallel()
	var log logtest.Log
	x := newShop(t).executor(func(c *saga.Config) { c.Logger = zerolog.New(&log) })
	work := saga.Work[*order]{Name: "sell", Aggregate: new(order), Save: saveNothing[*order]}
	work.Aggregate.Require(thing{refuse})
	expectError(t, "the sale", saga.Execute(t.Context(), x, work), errAway.Error())
	work.Name = "record"
	if err := saga.Execute(t.Context(), x, work); err != nil || log.Has(string(advice.ReusedAggregate)) {
		t.Errorf("got %v and the log %s, want no advice", err, log.String())
	}
}

func TestUnnamedWorkWithAnotherWorksIDIsRefused(t *testing.T) {
	t.Parallel()
	type locker struct{ Number int }
	type member struct{ saga.AggregateRoot }
	s := newShop(t)
	x := s.executor(func(c *saga.Config) { c.Actions = append(c.Actions, idle[*order, locker, int]("rent")) })
	execute := func(name string, requirements ...any) error {
		o := new(order)
		o.Require(requirements...)
		return saga.Execute(t.Context(), x, saga.Work[*order]{Name: name, ID: "O-1", Request: "ada", Aggregate: o, Save: saveNothing[*order]})
	}
	err := errors.Join(execute("", thing{ok}), execute("", thing{ok}), execute(""), execute("", locker{1}, thing{ok}),
		execute("sell", thing{ok}), execute("sell", locker{1}))
	if err != nil {
		t.Errorf("repeats: %v", err)
	}
	s.expectCalls("repeats", 2, 0)
	expectError(t, "another action", execute("", locker{1}), "Work.Name")
	other := saga.Work[*member]{ID: "O-1", Request: "ada", Aggregate: new(member), Save: saveNothing[*member]}
	expectError(t, "another aggregate", saga.Execute(t.Context(), x, other), "Work.Name")

	s.act.Code = "renamed"
	x = s.executor()
	if err := execute("", thing{ok}); err != nil {
		t.Errorf("a repeat after the action was renamed: %v", err)
	}
	s.expectCalls("a renamed action", 0, 0)
}

func TestUnitFindsItsIDUnderTheNameOfTheWorkThatHasIt(t *testing.T) {
	t.Parallel()
	type locker struct{ Number int }
	s := newShop(t)
	x := s.executor(func(c *saga.Config) { c.Actions = append(c.Actions, idle[*order, locker, int]("rent")) })
	work := func(name, id string, requirements ...any) saga.Work[*order] {
		o := new(order)
		o.Require(requirements...)
		return saga.Work[*order]{Name: name, ID: id, Request: "ada", Aggregate: o, Save: saveNothing[*order]}
	}
	afterTouch := func(w saga.Work[*order]) error {
		u := x.Unit()
		saga.Add(u, work("touch", ""))
		saga.Add(u, w)
		return u.Commit(t.Context())
	}
	if err := errors.Join(saga.Execute(t.Context(), x, work("sell", "a", thing{ok})), afterTouch(work("sell", "a", thing{ok}))); err != nil {
		t.Error(err)
	}
	s.expectCalls("a repeat with a new first work", 1, 0)

	if err := errors.Join(afterTouch(work("sell", "b", thing{ok})), afterTouch(work("sell", "b", thing{ok}))); err != nil {
		t.Error(err)
	}
	s.expectCalls("a repeat of the same unit", 1, 0)
	if name := query[string](s.world, `select name from mesh.saga where request_id = 'b'`); name != "touch" {
		t.Errorf("the ID is stored under %q, want the name of the first work", name)
	}
	expectError(t, "another work", afterTouch(work("rent", "b", locker{1})), "first to its Unit")
}
