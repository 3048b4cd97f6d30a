package binding

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync/atomic"

	"jetmesh/internal/diagnose/lasterror"
	"jetmesh/internal/engine/bus"
	"jetmesh/internal/engine/handlerdb"
	"jetmesh/internal/message/bounds"
	"jetmesh/internal/natsx/floors"
	"jetmesh/internal/natsx/kv"
	"jetmesh/internal/natsx/roster"
)

// A Keeper finds out whether a process may run one subscription. Until a [Keeper.Check] succeeds, the process is neither
// admitted nor waiting. Only one goroutine at a time may call Check and [Keeper.Doubt].
type Keeper struct {
	Bus          *bus.Bus
	Bucket       *kv.Bucket
	Lists        *Lists
	Subscription string
	Routes       map[string]handlerdb.Database // by "consumer type"

	verdict atomic.Pointer[verdict]
	homes   map[string]bool // of the databases on which the process was admitted
}

type verdict struct {
	wait    *roster.Wait // nil if the process is admitted
	inboxes map[string]roster.Inbox
}

// Admitted reports whether the process's handlers may run.
func (k *Keeper) Admitted() bool {
	v := k.verdict.Load()
	return v != nil && v.wait == nil
}

// Wait returns why the process must take no event, or nil.
func (k *Keeper) Wait() *roster.Wait {
	if v := k.verdict.Load(); v != nil {
		return v.wait
	}
	return nil
}

// Inbox returns the database of a route in an admitted process.
func (k *Keeper) Inbox(route string) (inbox roster.Inbox, known bool) {
	if v := k.verdict.Load(); v != nil {
		inbox, known = v.inboxes[route]
	}
	return inbox, known
}

// Doubt withdraws an admission, because an operator may have chosen another database.
func (k *Keeper) Doubt() {
	if k.Admitted() {
		k.verdict.Store(nil)
	}
}

// Check compares the process's databases with the binding, and lists them there if it may. If it cannot tell, the former
// verdict stays.
func (k *Keeper) Check(ctx context.Context) error {
	asked := k.Bus.Now().UTC()
	databases, err := k.identify(ctx)
	if err != nil {
		return err
	}
	var wait *roster.Wait
	var failure error
	var before Binding
	b, err := kv.Change(ctx, k.Bucket, floors.Binding.Key(k.Subscription), func(b *Binding, _ bool) bool {
		before = b.clone()
		wait, failure = k.admit(ctx, b, databases)
		return failure == nil && !b.equals(&before)
	})
	if err != nil && wait == nil && before.admitsAll(databases) {
		b, err = before, nil // a full bucket must not stop a listed database
	}
	if err := errors.Join(err, failure); err != nil {
		return err
	}
	if wait != nil {
		k.noteWait(*wait)
	} else {
		inboxes := map[string]roster.Inbox{}
		if k.homes == nil {
			k.homes = map[string]bool{}
		}
		for _, d := range databases {
			k.homes[d.Home] = true
			m := b.Databases[slices.IndexFunc(b.Databases, d.is)]
			for _, route := range d.routes {
				inboxes[route] = roster.Inbox{ID: d.Home, Database: d.Name, Member: m.Key, AnsweredAt: asked}
			}
		}
		k.verdict.Store(&verdict{inboxes: inboxes})
	}
	for _, d := range databases {
		if err := d.store(ctx, &b); err != nil {
			return err
		}
	}
	return nil
}

func (k *Keeper) noteWait(wait roster.Wait) {
	wait.Subscription = k.Subscription
	wait.Since = k.Bus.Now().UTC()
	if earlier := k.Wait(); earlier != nil {
		wait.Since = earlier.Since
	}
	k.verdict.Store(&verdict{wait: &wait})
}

// identify returns each database of the process once, with its routes.
func (k *Keeper) identify(ctx context.Context) (databases []*Database, err error) {
	byPool := map[any]*Database{}
	for _, route := range slices.Sorted(maps.Keys(k.Routes)) {
		db := k.Routes[route]
		d := byPool[db.Identity()]
		if d == nil {
			if d, err = Identify(ctx, db, k.Subscription); err != nil {
				return nil, errors.Join(err, k.judgeUnidentified(ctx, db, err))
			}
			if i := slices.IndexFunc(databases, d.Equals); i >= 0 {
				d = databases[i]
			} else {
				databases = append(databases, d)
			}
			byPool[db.Identity()] = d
		}
		d.routes = append(d.routes, route)
	}
	return databases, nil
}

// judgeUnidentified decides for a database that could handle events, but lacks a migration or a grant (SQLSTATE class 42).
// It may run the subscription while no other database is bound to it.
func (k *Keeper) judgeUnidentified(ctx context.Context, db handlerdb.Database, cause error) error {
	var refusal interface{ SQLState() string }
	if !errors.As(cause, &refusal) || !strings.HasPrefix(refusal.SQLState(), "42") {
		return nil
	}
	wasIdentified := k.Admitted() && len(k.homes) > 0
	if wasIdentified || db.Check(ctx) != nil { // the handlers report a database that refuses their notes
		return nil
	}
	b, err := Read(ctx, k.Bucket, k.Subscription)
	switch {
	case err != nil:
	case len(b.Databases) == 0:
		k.verdict.Store(new(verdict))
	default:
		k.noteWait(roster.Wait{BoundTo: strings.Join(b.Names(), " and "), Error: bounds.Clip(lasterror.Text(cause), bounds.MaxErrorText)})
	}
	return err
}
