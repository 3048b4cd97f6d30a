package sim

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"jetmesh/admin/client"
	"jetmesh/mesh"
)

// basics is in every history: an outbox, and two owners. The handler of orders has its effects once, and that of mail at
// least once.
var basics = feature{
	name: "basics",
	settings: map[string]string{
		"handlers": "1 1 2 3", "relays": "1 1 2", "admins": "1 1 1 2", "driver": "pgx sql", "pool": "8 8 4",
		"poll": "5s 1s 20s", "gather": "10ms 100ms -1ms", "gather-from": "3 0.02 0.02 0.1",
		"read": "1000 2", "lag": "100000 100000 2", "claim": "30s 5s", "ack-wait": "30s 5s", "dedupe": "2m 2m 10s",
	},
	words: map[string]string{
		"moment": "10ms 300ms 1s 2s 6s", "consumer": "orders orders mail", "subscription": "orders mail", "outbox": "_",
		"process": "handler1 handler1 handler2 relay-alpha1 relay-alpha1 admin-alpha1", "script": "_ _",
		"recipient": "orders orders mail", "agg": "_ 2 3", "type": "_ _ renamed",
		"steps-burst": "relay:event relay:event relay:commit relay:sql relay:api handler:pull handler:outcome handler:ack handler:commit handler:sql",
	},
	ops: []op{
		{"write {new} to={orders|orders|mail} " + eventArguments, 8, func(w *world, l line) bool { return w.write(l, cmp.Or(l.arg("to"), "orders")) }},
		{"wait {3s|11s|16s|31s}", 2, func(_ *world, l line) bool { time.Sleep(duration(l.target())); return false }},
		{"until {mark} handled", 0, until},
	},
	situations: []situation{
		{name: "burst", lines: "{emit}; {emit}; {emit}"},
		{name: "handled", lines: "{emit}; until {mark} handled; wait {10ms|300ms}"},
	},
	states: map[string]func(*world, string) bool{"handled": hasRun(func(r run) bool { return r.succeeded })},
	start: func(w *world) {
		w.addOutbox("alpha")
		for n := range number(w.settings["handlers"]) {
			w.addProcess(fmt.Sprint("handler", n+1), runService)
		}
		w.addReader(&reader{name: "orders", once: true, owes: w.ownerOf("orders")})
		w.addReader(&reader{name: "mail", owes: w.ownerOf("mail")})
	},
	booted: logTransitions,
	subscriptions: func(_ *world, i *instance) []mesh.Subscription {
		subs := i.handlers("mail", "mail", false)
		if i.settings["owner"] == "absent" {
			return subs
		}
		for _, s := range i.handlers("orders", "orders", true) {
			s.Name = i.settings["owner"]
			subs = append(subs, s)
		}
		return subs
	},
	heal: func(w *world) {
		for _, name := range slices.Sorted(maps.Keys(*stateOf[openTxs](w))) {
			w.endTx(name, true)
		}
	},
	repair: func(w *world) {
		replayAll(w)
		cancelBlocked(w) // any write may be scheduled
	},
	safety: func(w *world, f *facts) {
		checkEffects(w, f)
		checkAttempts(w, f)
		checkRetryFor(w, f)
		checkOrder(w, f)
		checkPunctuality(w, f)
		checkTransitions(w)
	},
	atRest: func(w *world, f *facts) {
		checkProgress(w, f)
		checkRows(w, f)
	},
	finish: func(w *world) {
		checkTransitions(w) // the other features have finished, and may have changed rows
		checkTraces(w)
		checkNothingToRecover(w)
	},
}

// until waits a few seconds at most for a mark to reach a state.
func until(w *world, l line) bool {
	for _, f := range features {
		if reached := f.states[l[2]]; reached != nil {
			w.await(reached, l.target(), 5*time.Second)
		}
	}
	return false
}

// await looks often enough to meet the shortest run.
func (w *world) await(reached func(*world, string) bool, mark string, limit time.Duration) bool {
	for began := time.Now(); !reached(w, mark); time.Sleep(10 * time.Millisecond) {
		if time.Since(began) > limit {
			return false
		}
	}
	return true
}

// hasRun returns the state of a mark that has such a run.
func hasRun(such func(run) bool) func(*world, string) bool {
	return func(w *world, mark string) (found bool) {
		w.journal.add(func(j *journal) {
			found = slices.ContainsFunc(j.runs, func(r *run) bool { return r.Mark == mark && such(*r) })
		})
		return found
	}
}

// replayAll replays the dead letters of all outboxes. It skips those that no replay can help.
func replayAll(w *world) {
	f := w.gather()
	hopeless := func(mark string) bool { e := w.event(mark); return e != nil && e.Script == "bad" }
	distant := time.Hour
	if w.history.has("night") { // a retry that was a day away is now less than an hour away
		distant = 10 * time.Minute
	}
	for db, rows := range f.rows {
		for _, row := range filter(rows, func(row client.Event) bool { return exhausted(row) || time.Until(row.NextRetryAt) > distant }) {
			if hopeless(row.TraceId) || row.ErrorCode == "replacement_lost" { // the runbook says to skip an interrupted edit
				w.skip(db, row)
			} else {
				w.replay(db, row, true)
			}
		}
	}
	for _, letter := range f.letters {
		if r := w.reader(letter.Subscription); r != nil && r.hasQueue() {
			for _, db := range w.databases {
				w.decideLetter(w.admin(db), letter, hopeless(letter.TraceId))
			}
		}
	}
}
