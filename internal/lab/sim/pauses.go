package sim

import (
	"cmp"
	"errors"
	"net/http"
	"slices"
	"time"

	"jetmesh/admin/client"
)

// pauses pauses any subscription.
var pauses = feature{
	name: "pauses",
	ops: []op{
		{"pause {subscription} at={outbox}", 3, pause},
		{"resume {subscription}", 3, func(w *world, l line) bool {
			if l.target() == "report" && stateOf[rebuildState](w).pending != nil {
				return w.finishRebuild()
			}
			return w.resume(w.readerOrStandIn(l.target()))
		}},
	},
	words:      map[string]string{"steps-pause": "admin:change admin:record handler:api handler:pull"},
	situations: []situation{{name: "paused", lines: "pause {subscription}; {emit}; {emit}; ...; wait {1s|3s}; resume {subscription}"}},
	next:       map[string]string{"retrying": "pause pause", "running": "pause", "lagging": "pause", "burst": "pause", "asking": "pause", "pause": "wait"},
	repair: func(w *world) {
		for _, r := range slices.Concat(w.readers, stateOf[pauseState](w).others) {
			if r.stopped == "paused" {
				w.resume(r)
			}
		}
	},
	safety: checkPauses,
}

type pauseState struct {
	pauses []*span
	others []*reader // subscriptions that are not readers, such as those of flows
}

func (w *world) readerOrStandIn(name string) *reader {
	if r := w.reader(name); r != nil {
		return r
	}
	state := stateOf[pauseState](w)
	if !slices.ContainsFunc(state.others, func(r *reader) bool { return r.name == name }) {
		state.others = append(state.others, &reader{name: name, subscription: name})
	}
	return filter(state.others, func(r *reader) bool { return r.name == name })[0]
}

func pause(w *world, l line) bool {
	r, state := w.readerOrStandIn(l.target()), stateOf[pauseState](w)
	if r.stopped == "disabled" { // one reason at a time
		return false
	}
	_, err := w.adminAt(l).PauseSubscription(call(), r.subscription, client.PauseAction{Until: time.Now().Add(24 * time.Hour)})
	if !refused(err) {
		r.stopped = cmp.Or(r.stopped, "paused")
		if r.owes == nil { // it belongs to flows
			w.disturb(anyMark)
		}
	}
	if err == nil {
		state.pauses = append(state.pauses, &span{of: r.name, from: time.Now()})
	}
	return err == nil
}

func (w *world) resume(r *reader) bool {
	for _, s := range stateOf[pauseState](w).pauses {
		if s.of == r.name {
			s.end()
		}
	}
	was := r.stopped
	_, err := w.admin(w.databases[0]).ResumeSubscription(call(), r.subscription, client.Action{}, client.ResumeSubscriptionParams{Emptied: "*"})
	e, _ := errors.AsType[*client.Error](err)
	lost := e != nil && e.Status == http.StatusNotFound && was != "being rebuilt" // a rebuild outlives the store
	if was != "disabled" && (err == nil || lost) {
		r.stopped = ""
	} else if was == "being rebuilt" {
		r.stopped = "paused"
	}
	return err == nil && was != ""
}

// checkPauses: within two seconds of a pause, no handler starts. A lost store ends a pause.
func checkPauses(w *world, f *facts) {
	for _, s := range stateOf[pauseState](w).pauses {
		w.checks("pause", w.wipedBetween(s.from.Add(-time.Minute), s.from), s.of, s.from)
		for _, r := range f.runs {
			if r.reader == s.of && s.overlaps(r.began.Add(time.Millisecond), r.began.Add(-2*time.Second)) && !w.wipedBetween(s.from.Add(-time.Minute), r.began) {
				w.fail("pause", s.of, "it was paused at %s, and ran %s at %s", w.clock(s.from), r.Mark, w.clock(r.began))
			}
		}
	}
}
