package saga

import (
	"context"
	"errors"
	"sync/atomic"
)

// A Unit of work is several works that are done together or not at all. Nothing is open before Commit, so a unit may be dropped.
// Works are added by one goroutine.
type Unit struct {
	x       *Executor
	entries []entry
	done    atomic.Bool
}

// Unit makes an empty unit of work.
func (x *Executor) Unit() *Unit { return &Unit{x: x} }

// Add adds a work. Commit refuses an aggregate that was added twice.
func Add[A Aggregate](u *Unit, c Work[A]) { u.entries = append(u.entries, &c) }

// Commit runs the logic of all works, then the actions that they require, then all rules; broken rules of all aggregates come
// back together, as [*RuleError]s joined, and the transaction is never opened then. One transaction saves everything. A second
// Commit is [ErrUnitDone].
//
// The aggregates' events and requirements are gone afterwards, whatever comes of it.
func (u *Unit) Commit(ctx context.Context) error {
	if u.done.Swap(true) {
		return ErrUnitDone
	}
	defer u.clear()
	if len(u.entries) == 0 {
		return nil
	}
	if err := checkAggregates(u.entries); err != nil {
		return err
	}
	for _, e := range u.entries {
		if err := e.check(); err != nil {
			return err
		}
	}
	request, err := u.x.requestOf(u.entries)
	if err != nil {
		return err
	}
	r := &run{x: u.x, entries: u.entries, request: request}
	return r.run(ctx)
}

// DryRun runs the logic and the rules of all works. It is the unit's end, too: a second one is [ErrUnitDone]. Only broken
// rules become a verdict, every other error is returned. Nothing is written, called, locked or published.
func (u *Unit) DryRun(ctx context.Context) (Verdict, error) {
	if u.done.Swap(true) {
		return Verdict{}, ErrUnitDone
	}
	defer u.clear()
	if err := checkAggregates(u.entries); err != nil {
		return Verdict{}, err
	}
	var v Verdict
	var found findings
	for _, e := range u.entries {
		if err := found.add(e.logic(ctx)); err != nil {
			return Verdict{}, err
		}
		_, requirements := e.take()
		v.Requirements = append(v.Requirements, requirements...)
	}
	for _, e := range u.entries {
		if err := found.add(e.rules(ctx)); err != nil {
			return Verdict{}, err
		}
	}
	v.Broken, _ = broken(errors.Join(found...))
	return v, nil
}

func (u *Unit) clear() {
	for _, e := range u.entries {
		if !isNil(e.aggregate()) {
			e.take()
		}
	}
}

// DryRun tells whether a work would be accepted. It takes a loader, so that the aggregate it tries is its own and cannot be
// used again. See [Unit.DryRun].
func DryRun[A Aggregate](ctx context.Context, load func(ctx context.Context) (Work[A], error)) (Verdict, error) {
	if load == nil {
		return Verdict{}, errors.New("saga: DryRun: load is nil")
	}
	c, err := load(ctx)
	if err != nil {
		return Verdict{}, err
	}
	u := new(Unit)
	Add(u, c)
	return u.DryRun(ctx)
}
