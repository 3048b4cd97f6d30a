package sim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga/flow"
)

// headers puts a middleware around all handlers, and writes events whose header tenant travels. Its rules:
//
//   - middleware: every run of a handler has passed through the middleware, and has the context that this made for its event.
//   - header: an event, its child and the requests of a flow have their own tenant, or none, and no unlisted header.
var headers = feature{
	name: "headers",
	ops: []op{
		{"visit {new} of={a|a,b|b,-,a|-} own={|||c} to={plain|once|batch|marked} child={||later|debounced} after={delay} tx={tx}", 5, writeVisits},
		{"enrol {new} of={a|b|-} end={|refused|cancelled}", 2, startEnrolment},
	},
	start:         func(w *world) { stateOf[passages](w).count = map[passage]int{} },
	subscriptions: visitSubscriptions,
	safety:        checkPassages,
}

// A visit is a payload that says which tenant its event must have.
type visit struct{ Mark, Tenant, Script string }

const unlisted = "session"

func visits(consumer string) mesh.Route[visit] {
	return mesh.Route[visit]{Consumer: "visits-" + consumer, Type: "account.visited", AggregateType: "account"}
}

// asTenant returns the context of a customer's request. The tenant "-" is none.
func asTenant(ctx context.Context, mark, tenant string) (context.Context, visit) {
	v := visit{Mark: mark, Tenant: strings.Trim(tenant, "-")}
	ctx = mesh.WithHeader(mesh.WithTraceID(ctx, mark), unlisted, "of the context")
	return mesh.WithHeader(ctx, "tenant", v.Tenant), v
}

// writeVisits writes an event for each tenant in one transaction, so that they meet in a batch.
func writeVisits(w *world, l line) bool {
	return w.transact(l, func(ctx context.Context, tx pgx.Tx) error {
		for n, tenant := range strings.Split(l.arg("of"), ",") {
			ctx, v := asTenant(ctx, l.target(), tenant)
			v.Tenant = cmp.Or(l.arg("own"), v.Tenant)
			v.Script = l.arg("child")
			e := visits(cmp.Or(l.arg("to"), "once")).New(fmt.Sprint(v.Mark, "-", n), v)
			e.Headers = map[string]string{unlisted: "of the parent"}
			if own := l.arg("own"); own != "" {
				e.Headers["tenant"] = own
			}
			if d := duration(l.arg("after")); d > 0 {
				e.NotBefore = time.Now().Add(d)
			}
			if _, err := outbox.New(nil).Write(ctx, tx, e); err != nil {
				return err
			}
		}
		return nil
	}, func() {})
}

func childVisit(parent mesh.Delivery[visit]) mesh.Event {
	e := visits("child").New(parent.AggregateID, parent.Data)
	switch parent.Data.Script {
	case "later":
		e.NotBefore = time.Now().Add(2 * time.Second)
	case "debounced":
		e.Debounce = mesh.Debounce{Quiet: time.Second}
	}
	return e
}

func visitSubscriptions(w *world, i *instance) []mesh.Subscription {
	box := outbox.New(i.pools[w.databases[0]])
	guarded := box.WithBeforeHandler(func(ctx context.Context, tx pgx.Tx) error {
		_, err := tx.Exec(ctx, `select set_config('sim.tenant', $1, true)`, mesh.Header(ctx, "tenant"))
		return err
	})
	inTx := func(ctx context.Context, tx pgx.Tx, v visit) error {
		var tenant string
		err := tx.QueryRow(ctx, `select coalesce(current_setting('sim.tenant', true), '')`).Scan(&tenant)
		if err == nil {
			w.checkTenant("transaction", v, tenant)
		}
		return err
	}
	pass := func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[visit]) error {
		w.checkVisit(ctx, d, "of the parent")
		_, err := box.Write(ctx, tx, childVisit(d))
		return err
	}
	request := func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[visit]) error {
		w.checkVisit(ctx, d, "")
		return inTx(ctx, tx, d.Data)
	}
	runner := enrolment(guarded)
	runner.Done = func(ctx context.Context, tx pgx.Tx, f flow.Flow[visit]) error { return inTx(ctx, tx, f.Data) }
	runner.Undone = runner.Done
	subs := []mesh.Subscription{
		mesh.Handle(visits("child"), func(ctx context.Context, d mesh.Delivery[visit]) error {
			w.checkVisit(ctx, d, "")
			return nil
		}),
		mesh.Handle(visits("plain"), func(ctx context.Context, d mesh.Delivery[visit]) error {
			return box.InTx(ctx, func(ctx context.Context, tx pgx.Tx) error { return pass(ctx, tx, d) })
		}),
		outbox.Handle(guarded, visits("once"), func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[visit]) error {
			return errors.Join(inTx(ctx, tx, d.Data), pass(ctx, tx, d))
		}),
		outbox.HandleBatch(box, visits("batch"), func(ctx context.Context, tx pgx.Tx, b mesh.Batch[visit]) (err error) {
			w.checkBatchContext(ctx, b)
			for _, d := range b {
				err = errors.Join(err, pass(d.Context(), tx, d.Delivery))
			}
			return err
		}),
		outbox.HandleBatch(box, visits("marked"), func(ctx context.Context, tx pgx.Tx, b mesh.Batch[visit]) error {
			children := make([]mesh.Event, len(b))
			for n, d := range b {
				children[n] = childVisit(d.Delivery)
				children[n].Trace(d.Context())
			}
			_, err := box.Write(ctx, tx, children...)
			return err
		}),
		flow.Handle(guarded, openAccount, func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[visit]) (flow.None, error) {
			return flow.None{}, request(ctx, tx, d)
		}),
		flow.HandleUndo(guarded, closeAccount, request),
		flow.Handle(guarded, greet, func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[visit]) (flow.None, error) {
			err := request(ctx, tx, d)
			if err == nil && d.Data.Script == "refused" {
				err = flow.Refused("the script says so")
			}
			return flow.None{}, err
		}),
		runner.Subscription(),
	}
	for n := range subs {
		subs[n].Concurrency = unlessDefaults(i.settings, 1)
		subs[n].Backoff = mesh.Backoff{Cap: 4 * time.Second}
	}
	return subs
}

var (
	openAccount  = flow.Request[visit, flow.None]{Consumer: "accounts", Type: "account.open"}
	closeAccount = flow.Undo[visit]{Consumer: "accounts", Type: "account.close"}
	greet        = flow.Request[visit, flow.None]{Consumer: "accounts", Type: "account.greet"}
)

func enrolment(box outbox.Client[pgx.Tx]) flow.Runner[visit, pgx.Tx] {
	same := func(v visit) visit { return v }
	return flow.New(box, flow.Definition[visit]{Name: "enrol", AggregateType: "account", Retention: time.Minute, Steps: []flow.Step[visit]{
		flow.Ask(openAccount, same).Undo(closeAccount),
		flow.Ask(greet, same),
	}})
}

// startEnrolment starts a flow. Another tenant cannot cancel it, unless it has no tenant. The undo must not get the
// header of a cancel.
func startEnrolment(w *world, l line) bool {
	runner := enrolment(outbox.New(nil))
	return w.transact(l, func(ctx context.Context, tx pgx.Tx) error {
		ctx, v := asTenant(ctx, l.target(), l.arg("of"))
		v.Script = l.arg("end")
		if err := runner.Start(ctx, tx, v.Mark, v); err != nil || v.Script != "cancelled" {
			return err
		}
		err := runner.Cancel(mesh.WithHeader(ctx, "tenant", "stranger"), tx, v.Mark, "the script says so")
		if v.Tenant == "" {
			return err
		}
		if err == nil {
			w.fail("header", "cancel", "another tenant has cancelled %s", v.Mark)
		}
		if !errors.As(err, new(*mesh.FieldError)) {
			return err
		}
		return runner.Cancel(mesh.WithHeader(ctx, "tenant", ""), tx, v.Mark, "the script says so")
	}, func() {})
}

func (w *world) checkTenant(place string, v visit, got string) {
	if w.checks("header", false, place, v.Mark, v.Tenant) && got != v.Tenant {
		w.fail("header", place, "%s has the tenant %q in place of %q", v.Mark, got, v.Tenant)
	}
}

// checkVisit checks a handler's event and context. own is the unlisted header that the event's writer has set.
func (w *world) checkVisit(ctx context.Context, d mesh.Delivery[visit], own string) {
	w.checkTenant(d.Subscription, d.Data, d.Headers["tenant"])
	w.checkTenant("context", d.Data, mesh.Header(ctx, "tenant"))
	if got := d.Headers[unlisted]; got != own {
		w.fail("header", d.Subscription, "%s has the unlisted header %s", d.Data.Mark, got)
	}
	if got := ctx.Value(passageKey{}); got != d.ID {
		w.fail("middleware", d.Subscription, "%s has the context of %v, not of its event %s", d.Data.Mark, got, d.ID)
	}
}

func (w *world) checkBatchContext(ctx context.Context, b mesh.Batch[visit]) {
	if tenant := mesh.Header(ctx, "tenant"); tenant != "" {
		w.fail("header", b[0].Subscription, "the context of a batch has the tenant %s", tenant)
	}
	if id := ctx.Value(passageKey{}); id != nil {
		w.fail("middleware", b[0].Subscription, "a batch has the context of its event %v", id)
	}
}

// A passage is an attempt's way through the middleware.
type passage struct {
	process, eventID string
	attempt          int
}

type passageKey struct{}

type passages struct {
	sync.Mutex
	count map[passage]int // nil if the history lacks the feature
}

// middleware returns none unless the history has the feature.
func (i *instance) middleware() []mesh.Middleware {
	passed := stateOf[passages](i.world)
	if passed.count == nil {
		return nil
	}
	return []mesh.Middleware{func(ctx context.Context, d mesh.Delivery[[]byte], next func(context.Context) error) error {
		if strings.HasPrefix(d.Consumer, "flow-") || strings.HasPrefix(d.Consumer, "jetmesh-") || strings.HasPrefix(i.name, "sender") {
			i.world.fail("middleware", d.Subscription, "it wraps a handler of jetmesh itself")
		}
		passed.Lock()
		passed.count[passage{i.name, d.ID, d.Attempt}]++
		passed.Unlock()
		return next(context.WithValue(ctx, passageKey{}, d.ID))
	}}
}

func checkPassages(w *world, f *facts) {
	passed := stateOf[passages](w)
	passed.Lock()
	defer passed.Unlock()
	runs := map[passage]int{}
	for _, r := range f.runs {
		p := passage{r.process, r.told.id, r.attempt}
		runs[p]++
		if r.attempt > 0 && w.reader(r.reader) != nil && w.checks("middleware", false, p) && runs[p] > passed.count[p] {
			w.fail("middleware", r.reader, "attempt %d of %s has not passed through it", r.attempt, r.Mark)
		}
	}
}
