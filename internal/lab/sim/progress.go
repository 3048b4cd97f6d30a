package sim

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"jetmesh/admin/client"
)

// checkProgress: each reader has handled what it shall, or waits for a reason that the history explains.
func checkProgress(w *world, f *facts) {
	for _, r := range w.readers {
		for _, e := range w.events {
			duty, rule := w.duty(f, r, e), w.stuckOr("lost")
			if duty == never || !w.checks(rule, duty == may, r.name, e.Mark) || len(f.effectsOf(r.name, e.Mark)) > 0 {
				continue
			}
			if why := w.waits(f, r, e); why != "" && w.phase == healed {
				w.checks(rule, true, r.name, e.Mark)
				f.waiting = append(f.waiting, fmt.Sprintf("%s of %s %s", e.Mark, r.name, why))
				continue
			}
			f.expect(rule, r.name, "it has not handled %s, after %d runs; %s", e.Mark, len(f.runsOf(r.name, e.Mark)), f.describe(r, e))
		}
	}
}

// waits returns why a reader has not handled an event, or "" if it should have.
func (w *world) waits(f *facts, r *reader, e *event) string {
	if why := cmp.Or(w.waitsItself(f, r, e), w.waitsForRepair(r, e), w.waitsForRecover(r, e)); why != "" {
		return why
	}
	for _, other := range w.events {
		why := w.waitsItself(f, r, other)
		if other == e || why == "" {
			continue
		}
		runsAgain := why == "is postponed" || why == "is retried"
		if runsAgain && w.settings["lag"] != "100000" && w.history.has("ordered") { // a retrying head counts as lag
			return why
		}
		ordered := w.history.has("ordered") || w.history.has("tap-ordered") && r.name == "audit"
		if other.Aggregate == e.Aggregate && ordered && (runsAgain || r.holds) {
			return "waits behind " + other.Mark + ", which " + why
		}
	}
	if w.standsStill(r) {
		return awaitsRepair
	}
	if owner := w.reader(r.source); owner != nil && e.consumer == "" && len(f.effectsOf(owner.name, e.Mark)) == 0 {
		return w.waits(f, owner, e) // the source may not have its copy yet
	}
	return ""
}

func (w *world) waitsItself(f *facts, r *reader, e *event) string {
	switch {
	case r.stopped != "":
		return "is " + r.stopped
	case f.isDead(r, e):
		return "is exhausted"
	case (postpones(e.Script) && !w.mended.Load() || e.Script == "tomorrow" && w.waitsForTomorrow(r) && !f.hasNoOpenRow(r, e)) && len(f.runsOf(r.name, e.Mark)) > 0:
		return "is postponed"
	case e.Script == "fail" && !w.mended.Load() && !r.hasQueue() && slices.ContainsFunc(f.runsOf(r.name, e.Mark), func(r run) bool { return r.settings.keepsDefaults() }):
		return "is retried"
	}
	return ""
}

func (f *facts) rowsOf(consumer string, e *event) []client.Event {
	return filter(f.rows[e.outbox], func(row client.Event) bool { return row.Consumer == consumer && row.TraceId == e.Mark })
}

func (f *facts) hasNoOpenRow(r *reader, e *event) bool {
	return !slices.ContainsFunc(f.rowsOf(r.rowConsumer(), e), func(row client.Event) bool { return !settled(row) })
}

func (f *facts) isDead(r *reader, e *event) bool {
	if !r.hasQueue() {
		return slices.ContainsFunc(f.rowsOf(r.rowConsumer(), e), exhausted)
	}
	return slices.ContainsFunc(f.letters, func(l client.DeadLetter) bool { return l.Subscription == r.subscription && l.TraceId == e.Mark })
}

func (f *facts) describe(r *reader, e *event) string {
	var states []string
	for _, row := range f.rowsOf(r.rowConsumer(), e) {
		states = append(states, strings.TrimSpace(fmt.Sprint(row.Status, " ", row.ErrorCode)))
	}
	if len(states) == 0 {
		return "it has no row"
	}
	return "its row is " + strings.Join(states, ", and ")
}
