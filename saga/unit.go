package saga

import (
	"context"
	"errors"
	"sync/atomic"

	"jetmesh/internal/obs/advice"
	"jetmesh/internal/obs/logging"
	"jetmesh/outbox"
)

// A Unit is a unit of work: several [Work] values that succeed or fail together. It holds no resources before Commit,
// so an unused Unit needs no cleanup. Call [Add] from one goroutine only.
type Unit struct {
	x     *Executor
	works []anyWork
	done  atomic.Bool
}

// Unit returns an empty unit of work.
func (x *Executor) Unit() *Unit { return &Unit{x: x} }

// Add adds a [Work] to the unit. Commit fails if the same aggregate was added twice.
func Add[A Aggregate](u *Unit, c Work[A]) { u.works = append(u.works, &c) }

// Commit runs the Logic of all works, then the actions that they require, then all Rules, and finally saves everything
// in one transaction. If rules are broken, it opens no transaction and returns the [*RuleError]s of all aggregates,
// joined. A second Commit returns [ErrUnitDone].
//
// Commit clears the aggregates' events and requirements, whether or not it succeeds. After a failure, load them
// again. If the next work on such an aggregate lacks a requirement or an event of the failed one, a test kit warns.
// If that work has the same Work.Name and collects nothing, Commit refuses it.
func (u *Unit) Commit(ctx context.Context) error {
	if u.done.Swap(true) {
		return ErrUnitDone
	}
	ctx = outbox.Apart(ctx) // also for the callbacks
	tries := triesOf(u.works)
	defer tries.drop()
	defer u.clear()
	if len(u.works) == 0 {
		return nil
	}
	if err := checkAggregates(u.works); err != nil {
		return err
	}
	for _, e := range u.works {
		if err := e.check(); err != nil {
			return err
		}
	}
	request, err := u.x.requestOf(u.works)
	if err != nil {
		return err
	}
	ctx = advice.On(logging.With(ctx, &u.x.cfg.Logger), u.x.cfg.Pool)
	r := &run{x: u.x, works: u.works, request: request, scopes: u.x.scopesOf(ctx), tries: tries}
	if err := r.run(ctx); err != nil {
		return err
	}
	tries.succeed()
	return nil
}

// DryRun runs the Logic and the Rules of all works, without writing, calling, locking or publishing anything. Broken
// rules go into the Verdict; any other error is returned. DryRun uses the unit up: a later Commit or DryRun returns
// [ErrUnitDone].
func (u *Unit) DryRun(ctx context.Context) (Verdict, error) {
	if u.done.Swap(true) {
		return Verdict{}, ErrUnitDone
	}
	tries := triesOf(u.works)
	defer tries.drop()
	defer u.clear()
	if err := checkAggregates(u.works); err != nil {
		return Verdict{}, err
	}
	var v Verdict
	var found brokenRuleList
	for _, e := range u.works {
		err := found.add(e.logic(ctx))
		tries.note(e)
		if err != nil {
			return Verdict{}, err
		}
		_, requirements := e.take()
		v.Requirements = append(v.Requirements, requirements...)
	}
	for _, e := range u.works {
		if err := found.add(e.rules(ctx)); err != nil {
			return Verdict{}, err
		}
	}
	v.Broken, _ = findBrokenRules(errors.Join(found...))
	return v, nil
}

func (u *Unit) clear() {
	for _, e := range u.works {
		if !isNil(e.aggregate()) {
			e.take()
		}
	}
}

// DryRun reports whether a work would be accepted. It takes a loader rather than a Work, because the dry run modifies
// the aggregate, which must not be used afterwards. See [Unit.DryRun].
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
