package sim

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"

	"jetmesh/admin/client"
	"jetmesh/internal/operator"
	readmodels "jetmesh/internal/operator/topics"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// resets rebuilds the read model report with one command. Its own code empties it.
var resets = feature{
	name: "resets", needs: []string{"topics"},
	ops:        []op{{"reset from={oldest|oldest|10s} force={|yes|yes} at={outbox}", 4, reset}},
	words:      map[string]string{"steps-reset": "admin:state admin:record handler:commit handler:state relay:state"},
	situations: []situation{{name: "reset-unseen", lines: "publish {new}; wait 1s; reset force=yes wait=100ms; wait 3s; ...; reset force=yes"}},
	next:       map[string]string{"handled": "reset", "exhausted": "reset", "retrying": "reset", "running": "reset", "lagging": "reset", "deploying": "reset", "paused": "reset", "reset-unseen": "restart restart canary", "awaited": "reset reset"},
	subscriptions: func(w *world, i *instance) []mesh.Subscription {
		// The emptying leaves a row, so that the oracle knows when it has committed.
		const empty = `with gone as (delete from effect where reader = 'report') insert into effect (reader, mark, edited, amount, at) values ('emptied', '', false, 1, $1)`
		if i.settings["driver"] == "sql" {
			return []mesh.Subscription{outbox.OnReset(outbox.NewSQL(stdlib.OpenDBFromPool(i.home())), "report", func(ctx context.Context, tx *sql.Tx) error {
				_, err := tx.ExecContext(ctx, empty, time.Now())
				return err
			})}
		}
		return []mesh.Subscription{outbox.OnReset(outbox.New(i.home()), "report", func(ctx context.Context, tx pgx.Tx) error {
			_, err := tx.Exec(ctx, empty, time.Now())
			return err
		})}
	},
	safety: func(w *world, f *facts) {
		if emptied, asked := len(f.effectsOf("emptied", "")), stateOf[resetState](w).asked; emptied > asked {
			w.fail("unwanted", "reset", "the read model was emptied %d times for %d requests", emptied, asked)
		}
	},
}

type resetState struct {
	asked   int
	loose   []looseReset
	emptied int // when the latest request was made
}

// A looseReset may have destroyed effects for good, because it was forced.
type looseReset struct {
	from, asked, answered time.Time
	done                  bool
	warned                bool // by its answer, or it had none
}

func (s *resetState) last() looseReset { return s.loose[len(s.loose)-1] }

func reset(w *world, l line) bool {
	if stateOf[rebuildState](w).pending != nil {
		return false
	}
	from, at := startOf(l)
	state, asked, before := stateOf[resetState](w), time.Now(), len(w.observe().effectsOf("emptied", ""))
	handled, waits := w.observe(), w.reader("report").holdUp()
	answer, err := w.askForReset(l, from)
	unchanged := refused(err) && !w.shaken(asked, time.Now(), "admin-"+w.database(l.arg("at")).name)
	if unchanged || answer.Done {
		waits.end()
	}
	if unchanged {
		return false
	}
	// A call may only report an earlier request that has finished unseen, unless there was a deploy since.
	continues := state.asked > 0 && (before == state.emptied || !state.last().done && !w.deployedSince(handled, state.last().answered))
	state.emptied = before
	state.asked++
	stateOf[rebuildState](w).ever = true
	w.announceRepeats(handled, answer, err)
	state.loose = append(state.loose, looseReset{at, asked, time.Now(), answer.Done, !answer.Done || len(answer.Warnings) > 0})
	if answer.Done && w.checks("misinformed", continues, "reset", asked) && len(w.observe().effectsOf("emptied", "")) == before {
		w.fail("misinformed", "reset", "it has succeeded, but the read model was not emptied")
	}
	return answer.Done
}

// deployedSince reports whether a handler process that still runs has started after t.
func (w *world) deployedSince(f *facts, t time.Time) bool {
	return slices.ContainsFunc(f.starts, func(s serviceStart) bool {
		return s.began.After(t) && slices.Contains(w.instances("handler"), s.instance)
	})
}

// askForReset uses the admin API, or the command if the line limits its wait. That resets from the oldest event.
func (w *world) askForReset(l line, from string) (answer client.TopicRebuild, err error) {
	force := l.arg("force") != ""
	if l.arg("wait") == "" {
		return w.adminAt(l).RebuildSubscriber(call(), "report", client.TopicRebuildAction{From: from, Reset: true, Force: force})
	}
	return answer, w.direct(w.databases[0], func(ctx context.Context, _ *instance, op operator.Operator) error {
		_, err := readmodels.Operator{Mesh: op.Mesh}.Rebuild(ctx, "report", mesh.FromOldest, readmodels.RebuildOptions{Reset: true, Force: force, Wait: duration(l.arg("wait"))})
		return cmp.Or(err, errors.New("the operator does not read the answer"))
	})
}

// mayBeReset reports whether a reset may have taken an event's effect out of the read model for good. Only its warning
// allows that, unless the event was written while the command ran.
func (w *world) mayBeReset(f *facts, e *event) bool {
	emptied := f.effectsOf("emptied", "")
	if len(emptied) == 0 {
		return false
	}
	for _, r := range stateOf[resetState](w).loose {
		lost := e.consumer != "" && e.written.Before(emptied[len(emptied)-1].At) || e.entered().Before(r.from.Add(time.Second)) ||
			e.consumer == "" && time.Since(e.written) > w.shortestTopicRetention()-time.Second
		if lost && (r.warned || e.entered().After(r.asked.Add(-time.Second)) || w.delayed(e.written, r.asked, "relay-"+e.outbox.name)) {
			return true
		}
	}
	return false
}

// mayHaveAwaitedReset reports whether an event may have been postponed before a run, because its read model was being
// emptied. Such an attempt has a number, but calls no handler.
func (w *world) mayHaveAwaitedReset(r run) bool {
	return r.reader == "report" && slices.ContainsFunc(stateOf[resetState](w).loose, func(reset looseReset) bool {
		return !reset.done && reset.asked.Before(r.began)
	})
}

// isSuperseded reports whether a row's delivery log says that a reset has kept it from the handler.
func (w *world) isSuperseded(db *database, row client.Event) bool {
	shown, err := w.admin(db).GetEvent(call(), row.Id)
	return stateOf[resetState](w).asked > 0 && (err != nil || names(shown, "before a reset"))
}
