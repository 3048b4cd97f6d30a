package sim

import (
	"context"
	"slices"
	"time"

	"jetmesh/internal/engine"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
)

// ordering makes the subscriptions ordered, and changes that while they run.
var ordering = feature{
	name:     "ordering",
	settings: map[string]string{"ordered": "no yes yes yes yes"},
	ops:      []op{{"reorder ordered={no|yes}", 1, reorder}},
	words:    map[string]string{"steps-burst": "relay:event"},
	next:     map[string]string{"exhausted": "reorder", "retrying": "reorder"},
	atRest:   checkLastRuns,
	situations: []situation{
		{name: "mixed", needs: "topics", lines: "subscribe mail type=created from=now; wait 2s; publish {new} agg=1; write {new} to=mail agg=1"},
		{name: "released", needs: "failures", lines: "reorder ordered=yes; {emit} script=poison; {emit}; until {mark} exhausted; wait 6s; reorder ordered=no; wait 11s"},
	},
}

// followsOrdering reports whether the setting ordered applies to a reader.
func (w *world) followsOrdering(r *reader) bool {
	return !r.hasQueue() && (!r.isTap() || w.settings["tap-ordered"] == "no")
}

// reorder changes the durables first, and then the code. Until both agree, a process follows the durable.
func reorder(w *world, l line) bool {
	to := l.arg("ordered")
	if to == w.settings["ordered"] || !w.isWell() || w.process(canaryName) != nil {
		return false
	}
	for _, r := range w.readers {
		defer r.holdUp().end()
	}
	handlers := filter(w.readers, w.followsOrdering)
	for _, r := range handlers {
		r.orderedSince = time.Time{}
		r.holds = r.holds || to == "yes"
	}
	for _, r := range handlers {
		ordered := to == "yes"
		err := w.direct(w.databases[0], func(ctx context.Context, _ *instance, op operator.Operator) error {
			return engine.Of(op.Mesh).Registry.SetSubscription(ctx, r.subscription, mesh.Settings{Ordered: &ordered}, 30*time.Second)
		})
		if err != nil {
			return false
		}
	}
	w.deploy("ordered", to)
	for _, r := range handlers {
		if r.holds && to == "no" {
			r.released = time.Now()
		}
		r.holds = to == "yes"
		if to != "no" {
			r.orderedSince = time.Now()
		}
	}
	return true
}

// checkOrder: an ordered reader has the first effects of an aggregate in the order of their commits, one at a time. Any
// reader can tell the older of two events by its sequence, or by its position if they were published.
func checkOrder(w *world, f *facts) {
	for _, r := range w.readers {
		for _, a := range w.events {
			for _, b := range w.events {
				if precedes(a, b) || w.precedesOtherKind(r, a, b) {
					checkPair(w, f, r, a, b)
				}
			}
		}
	}
}

// precedes reports whether the manual promises an order for two events.
func precedes(a, b *event) bool {
	return a.void == "" && b.void == "" && a.outbox == b.outbox && a.Aggregate == b.Aggregate && a.consumer == b.consumer &&
		a.parent == nil && a.notBefore.IsZero() && b.notBefore.IsZero() &&
		(a.committed.Before(b.written) || a.nth > 0 && a.nth < b.nth)
}

const selectInOrder = `select ordered_consumers || array(
	select consumer || ' ' || event_type from mesh.topic_subscriber where not removed and consumer = any(ordered_consumers)) from mesh.meta`

// precedesOtherKind is precedes for a written and a published event, or for a debounced one and a later one. The promise
// holds for a subscriber whose order and topics the later event's outbox knows.
func (w *world) precedesOtherKind(r *reader, a, b *event) bool {
	gets := func(e *event) bool {
		if e.consumer == "" {
			return slices.Contains(b.inOrder, r.name+" "+e.kind)
		}
		return e.consumer == r.name && slices.Contains(b.inOrder, r.name)
	}
	differ := a.notBefore.IsZero() && a.consumer != b.consumer || w.isReleasable(a)
	return differ && r.source == "" && gets(a) && gets(b) && a.void == "" && b.void == "" && a.outbox == b.outbox && a.Aggregate == b.Aggregate &&
		a.parent == nil && b.notBefore.IsZero() && (a.committed.Before(b.written) || a.nth > 0 && a.nth < b.nth) && !w.rebuilt()
}

func checkPair(w *world, f *facts, r *reader, a, b *event) {
	runsA, runsB := f.runsOf(r.name, a.Mark), f.runsOf(r.name, b.Mark)
	keepsPlace := r.excused[a.Mark] == "" || r.excused[a.Mark] == wasEdited && r.holds && b.committed.Sub(b.written) < time.Millisecond
	if len(runsA) == 0 || len(runsB) == 0 || !keepsPlace || len(w.twins(r, a)) > 0 {
		return
	}
	first, second := runsA[0], runsB[0]
	if r.name != "hook" && precedes(a, b) && w.checks("sequence", a.consumer != "" && (first.Edited || second.Edited), r.name, a.Mark, b.Mark) && first.sequence >= second.sequence {
		w.fail("sequence", r.name, "%s committed before %s, but has the number %d, and the other %d", a.Mark, b.Mark, first.sequence, second.sequence)
	}
	if r.orderedSince.IsZero() || a.written.Before(r.orderedSince) {
		return
	}
	if !w.checks("order", r.unordered[a.Mark] || a.consumer == "" && w.mayCatchUp(f, r, a, b), r.name, a.Mark, b.Mark) {
		return
	}
	w.acted("ordering")
	abandoned := !first.spoiled.IsZero() || w.skippedMark(a.Mark) || w.hit(first.began, second.began, first.process)
	if first.began.Before(second.began) && first.ended.After(second.began) && !abandoned {
		w.fail("order", r.name, "%s began at %s, while %s of its aggregate was running", b.Mark, w.clock(second.began), a.Mark)
	}
	earlier := filter(runsA, func(run run) bool { return !run.began.After(second.began) })
	gaveUp := slices.ContainsFunc(earlier, func(run run) bool { return run.attempt > 0 && run.attempt >= run.last }) || a.Script == "poison" || a.Script == "bad" ||
		len(earlier) >= maxAttempts && (r.name == "hook" || w.kills.Load() > 0)
	if !w.checks("order", gaveUp && !r.holds || w.mayLackPlaceInQueue(f, r, a) || w.mayBeOvertaken(f, r, a), r.name, a.Mark, b.Mark) {
		return
	}
	place := func(e *event) int {
		return slices.IndexFunc(f.effects, func(x effect) bool { return x.Reader == r.name && x.Mark == e.Mark })
	}
	if i, j := place(a), place(b); j >= 0 && i > j {
		w.fail("order", r.name, "%s committed before %s, but had its effect at %s, and the other at %s", a.Mark, b.Mark, w.clock(f.effects[i].At), w.clock(f.effects[j].At))
	} else if j >= 0 && i < 0 && w.duty(f, r, a) == shall {
		w.fail("order", r.name, "%s committed before %s, which had its effect at %s without waiting", a.Mark, b.Mark, w.clock(f.effects[j].At))
	}
}

// checkLastRuns: an ordered handler without a transaction may repeat events, but it never ends on an older one. A frozen
// process may write late, and so may an event that an operator has sent again.
func checkLastRuns(w *world, f *facts) {
	lastSuccess := func(r *reader, e *event) (last run) {
		for _, run := range filter(f.runsOf(r.name, e.Mark), func(run run) bool { return run.succeeded }) {
			if !run.ended.Before(last.ended) {
				last = run
			}
		}
		return last
	}
	for _, r := range filter(w.readers, func(r *reader) bool { return r.holds && !r.once && !r.orderedSince.IsZero() }) {
		for _, a := range filter(w.events, func(a *event) bool { return !a.written.Before(r.orderedSince) }) {
			for _, b := range filter(w.events, func(b *event) bool { return precedes(a, b) }) {
				older, newer := lastSuccess(r, a), lastSuccess(r, b)
				if !older.succeeded || !newer.succeeded {
					continue
				}
				byOperator := r.unordered[a.Mark] || r.excused[a.Mark] != "" || r.excused[b.Mark] != "" || w.skippedMark(a.Mark) || w.skippedMark(b.Mark)
				frozen := !older.spoiled.IsZero() || w.history.has("freeze") && w.hit(older.began, older.began, older.process)
				excused := byOperator || frozen || len(w.twins(r, a)) > 0 || w.rebuilt() || len(w.losses()) > 0 || a.consumer == "" && w.mayCatchUp(f, r, a, b)
				if w.checks("last", excused, r.name, a.Mark, b.Mark) && (older.began.After(newer.began) || older.ended.After(newer.ended)) {
					f.expect("last", r.name, "%s ran until %s, after the last run of the later %s", a.Mark, w.clock(older.ended), b.Mark)
				}
			}
		}
	}
}
