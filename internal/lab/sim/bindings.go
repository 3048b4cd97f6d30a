package sim

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/admin/client"
	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/faketime"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// bindings adds the service stock, whose subscriber has its effects in alpha, and then a copy of that service with a
// database of its own. The copy must take no event until an operator moves the subscriber, and the original none afterwards.
var bindings = feature{
	name:     "bindings",
	excludes: []string{"moves", "rebuilds", "resets"}, // only one command changes subscriptions at a time
	settings: map[string]string{"counts": "unordered ordered"},
	words: map[string]string{
		"process":           original + " " + duplicate,
		"steps-choose-copy": "operator:change operator:record operator:state operator:commit",
	},
	ops: []op{
		{"count {new} in={outbox}", 5, writeCount},
		{"copy-service", 1, copyService},
		{"choose-copy", 1, func(w *world, _ line) bool { return w.chooseCopy() }},
	},
	situations: []situation{{name: "copied", lines: "count {new}; wait 3s; copy-service; wait {300ms|3s}; count {new}; count {new}; ...; count {new}; count {new}"}},
	next:       map[string]string{"copied": "choose-copy choose-copy count wipe restart kill", "choose-copy": "count"},
	start: func(w *world) {
		w.further = &database{name: "delta", pool: faketime.SkewedPool(w.t, w.settings.duration("skew"))}
		must(w.further.pool.Exec(call(), `update mesh.meta set home = mesh.home(), source_id = gen_random_uuid()`)) // or it is a copy of the template
		w.addProcess(original, w.databases[0].runStock)
	},
	repair: endCopy,
	safety: checkBinding,
	atRest: checkCounts,
}

const original, duplicate = "stock1", "stock2"

var counted = mesh.Route[string]{Consumer: "stock", Type: "stock.counted", AggregateType: "shelf"}

type copyState struct {
	marks        []string  // that have committed
	asked, moved time.Time // when the operator first tried the move, and when it succeeded
	mustRepeat   bool      // the move has failed, and may have begun
}

func (db *database) runStock(ctx context.Context, i *instance) error {
	return i.withMesh(ctx, mesh.RoleHandler, func(ctx context.Context, m *mesh.Mesh) error {
		s := outbox.Handle(outbox.New(i.pools[db]), counted, func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[string]) error {
			return addEffect(ctx, tx, "stock in "+db.name, d.Data, false, 1, time.Now())
		})
		s.Unordered = i.settings["counts"] != "ordered"
		s.Backoff = mesh.Backoff{Cap: maxBackoff}
		m.Handle(s)
		return engine.Of(m).Run(ctx)
	})
}

func writeCount(w *world, l line) bool {
	mark, state := l.target(), stateOf[copyState](w)
	return w.transact(l, func(ctx context.Context, tx pgx.Tx) error {
		_, err := outbox.New(nil).Write(mesh.WithTraceID(ctx, mark), tx, counted.New(mark, mark))
		return err
	}, func() { state.marks = append(state.marks, mark) })
}

// copyService starts the copy, once the original has certainly been first.
func copyService(w *world, _ line) bool {
	if w.process(duplicate) != nil || !slices.ContainsFunc(w.databases[0].effects(), func(e effect) bool { return e.Reader == "stock in alpha" }) {
		return false
	}
	w.addProcess(duplicate, w.further.runStock)
	return w.start(w.process(duplicate))
}

func (w *world) chooseCopy() bool {
	state := stateOf[copyState](w)
	if w.process(duplicate) == nil || !state.moved.IsZero() {
		return false
	}
	if state.asked.IsZero() {
		state.asked = time.Now()
	}
	err := w.direct(w.databases[0], func(ctx context.Context, i *instance, op operator.Operator) error {
		opts := operator.MoveOptions{Inbox: operator.Database{DB: op.DB}, ToInbox: operator.Database{DB: i.pools[w.further]}}
		for _, db := range w.databases[1:] {
			opts.Outboxes = append(opts.Outboxes, operator.Database{DB: i.pools[db]})
		}
		_, err := op.Move(ctx, mesh.Move{From: counted.Consumer, To: counted.Consumer, Wait: 40 * time.Second}, opts)
		return err
	})
	state.mustRepeat = err != nil && (state.mustRepeat || !strings.Contains(err.Error(), "has no inbox note"))
	if err == nil {
		state.moved = time.Now()
	}
	return err == nil
}

// endCopy finishes a move, and then retires the service that waits.
func endCopy(w *world) {
	state := stateOf[copyState](w)
	if state.mustRepeat && !w.chooseCopy() {
		return
	}
	name := duplicate
	if !state.moved.IsZero() {
		name = original
	}
	if p := w.process(name); p != nil {
		w.stop(p)
		w.processes = filter(w.processes, func(other *process) bool { return other != p })
	}
}

// checkBinding: each count takes effect at most once, in the database that the subscriber is bound to.
func checkBinding(w *world, f *facts) {
	state := stateOf[copyState](w)
	for _, mark := range state.marks {
		first, further := f.effectsOf("stock in alpha", mark), f.effectsOf("stock in delta", mark)
		w.checks("binding", false, mark)
		switch {
		case len(further) > 0 && (state.asked.IsZero() || further[0].At.Before(state.asked)):
			w.fail("binding", counted.Consumer, "the copy took %s at %s, before any move", mark, w.clock(further[0].At))
		case len(first) > 0 && !state.moved.IsZero() && first[0].At.After(state.moved):
			w.fail("binding", counted.Consumer, "the original took %s at %s, after the move", mark, w.clock(first[0].At))
		}
		all := slices.Concat(first, further)
		if len(all) > 1 && all[1].At.Sub(all[0].At).Abs() < w.settings.inboxRetention()-w.settings.duration("skew").Abs() {
			w.fail("twice", counted.Consumer, "%s has %d effects in the original, and %d in the copy", mark, len(first), len(further))
		}
	}
}

// checkCounts: each count takes effect, and the overview names the service that waits.
func checkCounts(w *world, f *facts) {
	state := stateOf[copyState](w)
	for _, mark := range filter(state.marks, func(mark string) bool {
		return f.balance("stock in alpha", mark)+f.balance("stock in delta", mark) == 0
	}) {
		if w.checks("lost", w.phase == healed || w.skippedMark(mark), counted.Consumer, mark) {
			f.expect("lost", counted.Consumer, "%s has no effect", mark)
		}
	}
	if len(w.instances("stock")) < 2 || !w.checks("silent", state.mustRepeat, counted.Consumer) {
		return
	}
	overview, _ := w.admin(w.databases[0]).GetOverview(call()) // without an answer, it names nothing
	if !slices.ContainsFunc(overview.Causes, func(c client.Cause) bool { return c.ErrorCode == "subscription_divided" && c.NeedsPerson }) {
		f.expect("silent", "overview", "two databases run stock, but it says %q: %s", overview.Verdict, causeTexts(overview))
	}
}
