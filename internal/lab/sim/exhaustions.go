package sim

import (
	"cmp"
	"context"
	"database/sql"
	"encoding/json"
	"slices"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"

	"jetmesh/admin/client"
	"jetmesh/internal/engine/invoke"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// exhaustions adds a transactional handler with an OnExhausted. Each line writes a crate that fails, and a second one of
// the same aggregate. Its rules:
//
//   - both: only an operator's replay lets the handler or the function take effect after the function, and nothing does after
//     the handler.
//   - untold: the function has taken effect for each event that its handler's failure has exhausted.
//   - order: in an ordered subscriber, the second crate waits for the first one's function.
var exhaustions = feature{
	name: "exhaustions", needs: []string{"failures"},
	settings: map[string]string{"crates": "unordered ordered"},
	ops:      []op{{"crate {new} fails={poison|once|fail|hang} then={|flaky|deal}", 5, writeCrates}},
	words: map[string]string{
		"steps-crate": "handler:record handler:record handler:commit handler:commit handler:outcome handler:letter handler:ack relay:commit",
	},
	next: map[string]string{"crate": "replay replay-letter skip mark-failed"},
	booted: func(w *world) {
		const create = `create table crate_effect (n serial, event text not null, mark text not null, second bool not null, what text not null)`
		must(w.database(w.settings["home"]).pool.Exec(call(), create))
	},
	subscriptions: crateSubscriptions,
	safety:        checkCrateEffects,
	atRest:        checkExhaustedCrates,
}

type crate struct {
	Mark, Fails, Then string
	Second            bool
}

var crates = mesh.Route[crate]{Consumer: "crates", Type: "crate.ordered", AggregateType: "crate"}

const crateTimeout = time.Second

// A crateEffect is a commit of the handler or of its function.
type crateEffect struct {
	Event, Mark string
	Second      bool
	What        string // shipped, failed or dealt
}

type crateState struct {
	sync.Mutex
	calls   map[[2]string]int // by event and callee
	replays []string          // the marks that operators may have replayed, once for each try
}

// call counts a call, and returns the number of earlier ones.
func (s *crateState) call(eventID, callee string) int {
	s.Lock()
	defer s.Unlock()
	if s.calls == nil {
		s.calls = map[[2]string]int{}
	}
	s.calls[[2]string{eventID, callee}]++
	return s.calls[[2]string{eventID, callee}] - 1
}

func (w *world) noteCrateReplay(consumer, mark string) {
	if state := stateOf[crateState](w); consumer == crates.Consumer {
		state.replays = append(state.replays, mark)
	}
}

func (w *world) crateReplays(mark string) int {
	return len(filter(stateOf[crateState](w).replays, func(m string) bool { return m == mark || m == anyMark }))
}

func writeCrates(w *world, l line) bool {
	mark := l.target()
	return w.transact(l, func(ctx context.Context, tx pgx.Tx) error {
		first, second := crate{Mark: mark, Fails: l.arg("fails"), Then: l.arg("then")}, crate{Mark: mark, Second: true}
		_, err := outbox.New(nil).Write(mesh.WithTraceID(ctx, mark), tx, crates.New(mark, first), crates.New(mark, second))
		return err
	}, func() {})
}

const insertCrateEffect = `insert into crate_effect (event, mark, second, what) values ($1, $2, $3, $4)`

func crateSubscriptions(w *world, i *instance) []mesh.Subscription {
	var s mesh.Subscription
	if i.settings["driver"] == "sql" {
		s = shipCrates(i, outbox.NewSQL(stdlib.OpenDBFromPool(i.home())), func(ctx context.Context, tx *sql.Tx, args ...any) error {
			_, err := tx.ExecContext(ctx, insertCrateEffect, args...)
			return err
		})
	} else {
		s = shipCrates(i, outbox.New(i.home()), func(ctx context.Context, tx pgx.Tx, args ...any) error {
			_, err := tx.Exec(ctx, insertCrateEffect, args...)
			return err
		})
	}
	s.MaxAttempts = 2
	s.Timeout = crateTimeout
	s.Concurrency = unlessDefaults(i.settings, 1)
	s.AckWait = i.settings.duration("ack-wait")
	s.Backoff = mesh.Backoff{Base: time.Second, Cap: maxBackoff}
	s.Unordered = w.settings["crates"] == "unordered"
	return []mesh.Subscription{s}
}

func shipCrates[Tx any](i *instance, box outbox.Client[Tx], insert func(context.Context, Tx, ...any) error) mesh.Subscription {
	w, state := i.world, stateOf[crateState](i.world)
	ship := func(ctx context.Context, tx Tx, d mesh.Delivery[crate]) error {
		if i.wire.isDead() {
			return errUnreachable
		}
		time.Sleep(20 * time.Millisecond)
		earlier := state.call(d.ID, "handler")
		switch fails := d.Data.Fails; {
		case w.mended.Load():
		case fails == "poison", fails == "once" && earlier == 0: // any further run would ship
			return mesh.Permanent(errScript)
		case fails == "fail" && earlier < 2:
			return errScript
		case fails == "hang" && earlier < 2:
			time.Sleep(4 * crateTimeout)
		}
		return insert(ctx, tx, d.ID, d.Data.Mark, d.Data.Second, "shipped")
	}
	s := outbox.Handle(box, crates, ship)
	if i.settings["batch"] != "0" {
		s = outbox.HandleBatch(box, crates, func(ctx context.Context, tx Tx, b mesh.Batch[crate]) error {
			for _, d := range b {
				d.Fail(ship(ctx, tx, d.Delivery))
			}
			return nil
		})
	}
	return outbox.OnExhausted(s, func(ctx context.Context, tx Tx, d mesh.Delivery[[]byte], _ error) error {
		var p crate
		check(json.Unmarshal(d.Data, &p))
		if i.wire.isDead() {
			return errUnreachable
		}
		time.Sleep(20 * time.Millisecond)
		w.acted("exhaustions")
		what, result := "failed", error(nil)
		switch earlier := state.call(d.ID, "function"); {
		case p.Then == "flaky" && earlier < 2:
			result = errScript
		case p.Then == "deal":
			what, result = "dealt", mesh.Handled("the script says so")
		}
		return cmp.Or(insert(ctx, tx, d.ID, p.Mark, p.Second, what), result)
	})
}

func (w *world) crateEffects() []crateEffect {
	rows, _ := w.database(w.settings["home"]).pool.Query(within(time.Minute), `select event, mark, second, what from crate_effect order by n`)
	return must(pgx.CollectRows(rows, pgx.RowToStructByPos[crateEffect]))
}

func checkCrateEffects(w *world, _ *facts) {
	crateEffects := w.crateEffects()
	for n, f := range crateEffects {
		earlier := filter(crateEffects[:n], func(other crateEffect) bool { return other.Event == f.Event })
		ended := slices.ContainsFunc(earlier, func(other crateEffect) bool { return other.What != "failed" })
		if w.checks("both", false, f.Event, n) && (ended || len(earlier) > w.crateReplays(f.Mark)) {
			w.fail("both", crates.Consumer, "%s is %s after %v, and %d replays", f.Mark, f.What, earlier, w.crateReplays(f.Mark))
		}
		if !f.Second || w.settings["crates"] == "unordered" {
			continue
		}
		decided := w.skippedMark(f.Mark) || w.timesMarked(f.Mark) > 0 || w.crateReplays(f.Mark) > 0
		if w.checks("order", decided, f.Event) && !slices.ContainsFunc(crateEffects[:n], func(other crateEffect) bool { return other.Mark == f.Mark && !other.Second }) {
			w.fail("order", crates.Consumer, "the second crate of %s is %s before the first one's function has taken effect", f.Mark, f.What)
		}
	}
}

func checkExhaustedCrates(w *world, f *facts) {
	crateEffects := w.crateEffects()
	for _, rows := range f.rows {
		for _, row := range filter(rows, func(row client.Event) bool { return row.Consumer == crates.Consumer && exhausted(row) }) {
			told := slices.ContainsFunc(crateEffects, func(f crateEffect) bool { return f.Event == row.Id && f.What == "failed" })
			byHandler := slices.Contains([]string{mesh.CodeError, mesh.CodeTimeout, mesh.CodeCrashLoop, invoke.CodeExhaustedBefore}, row.ErrorCode)
			if w.checks("untold", !byHandler, row.Id) && !told {
				w.fail("untold", crates.Consumer, "%s is exhausted by %s, but its function has had no effect", row.TraceId, row.ErrorCode)
			}
		}
	}
}
