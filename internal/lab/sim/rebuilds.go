package sim

import (
	"slices"
	"strings"
	"time"

	"jetmesh/admin/client"
)

// rebuilds rebuilds the read model report, in the steps of the manual. Other lines come between them.
var rebuilds = feature{
	name: "rebuilds", needs: []string{"topics", "pauses"},
	settings: map[string]string{"tapped-copies": "no yes"}, // the tap, if any, listens to report
	ops: []op{
		{"rebuild from={oldest|oldest|10s} force={|yes} at={outbox}", 3, rebuild},
		{"finish-rebuild", 3, func(w *world, _ line) bool { return w.finishRebuild() }},
	},
	words:      map[string]string{"steps-rebuild": "admin:state admin:change admin:record relay:state relay:commit"},
	situations: []situation{{name: "rebuilding", lines: "publish {new} in={outbox}; wait 1s; rebuild force=yes; ...; finish-rebuild"}},
	next:       map[string]string{"handled": "rebuild", "exhausted": "rebuild", "retrying": "rebuild", "rebuilding": "publish unsubscribe unrelayed", "wipe": "rebuild"},
	heal:       noteLostResume,
	repair: func(w *world) {
		// A lost store may forget a resume that no relay has seen. Then the operator is asked again.
		state := stateOf[rebuildState](w)
		if sub, err := w.admin(w.databases[0]).GetSubscription(call(), "report"); err == nil && len(sub.AwaitsEmptying) > 0 && state.pending == nil {
			state.pending = new(client.TopicRebuildAction)
			state.answer.Done = true
		}
		w.finishRebuild()
	},
}

type rebuildState struct {
	ever    bool
	pending *client.TopicRebuildAction
	from    time.Time
	answer  client.TopicRebuild
	resumed time.Time
}

// noteLostResume lets the read model wait for an operator if a lost store has taken a resume that no relay had read yet.
// The overview must ask for it.
func noteLostResume(w *world) {
	state, r := stateOf[rebuildState](w), w.reader("report")
	unread := func(wiped time.Time) bool {
		return wiped.After(state.resumed) && (wiped.Sub(state.resumed) < time.Second || w.delayed(state.resumed, state.resumed.Add(time.Second), "relay-alpha"))
	}
	if state.resumed.IsZero() || !slices.ContainsFunc(*stateOf[wipes](w), unread) {
		return
	}
	time.Sleep(aftermath)
	overview, err := w.admin(w.databases[0]).GetOverview(call())
	if err == nil && strings.Contains(causeTexts(overview), "waits for a resume") {
		r.stopped = "being rebuilt"
		w.noteStops(state.resumed)
	}
}

func (w *world) rebuilt() bool { return stateOf[rebuildState](w).ever }

func rebuild(w *world, l line) bool {
	state := stateOf[rebuildState](w)
	if state.pending != nil {
		return false
	}
	from, at := startOf(l)
	action := client.TopicRebuildAction{From: from, Force: l.arg("force") != ""}
	before := w.gather()
	answer, err := w.adminAt(l).RebuildSubscriber(call(), "report", action)
	if refused(err) {
		return false
	}
	for _, e := range w.events {
		if r := w.reader("report"); e.consumer == "" && e.entered().Before(at.Add(time.Second)) && before.hasNoOpenRow(r, e) {
			w.excuse("report", e.Mark, "the rebuild begins after it, and no copy waits")
		}
	}
	w.notePassedOver(at)
	*state = rebuildState{ever: true, pending: &action, from: at, answer: answer}
	w.announceRepeats(before, answer, err)
	r := w.reader("report")
	r.stopped = "being rebuilt"
	for _, e := range w.events { // until it is emptied, the read model may have anything
		r.repeats[e.Mark]++
	}
	return err == nil
}

// announceRepeats allows the taps of report to get its events again, if a rebuild's answer names them or is unknown. It
// also allows the first payloads of edited events.
func (w *world) announceRepeats(before *facts, answer client.TopicRebuild, err error) {
	unknown := err != nil || !answer.Done
	for _, r := range w.readersOf("report") {
		if r.source != "" {
			w.resend(before, r)
		}
		if r.source != "" && (unknown || names(answer.Warnings, r.subscription)) {
			r.rebuilds++
		}
	}
	if state := stateOf[decisionState](w); unknown || names(answer.Warnings, "edited") || w.wipedSince(w.began) {
		state.standing = filter(state.standing, func(d decision) bool { return d.consumer != "report" })
	}
}

// finishRebuild repeats the command until it is done, empties the read model, and resumes its subscription.
func (w *world) finishRebuild() bool {
	state, api, r := stateOf[rebuildState](w), w.admin(w.databases[0]), w.reader("report")
	if state.pending == nil {
		return false
	}
	if !state.answer.Done {
		state.pending.Force = true
		before := w.observe()
		answer, err := api.RebuildSubscriber(call(), "report", *state.pending)
		if !refused(err) {
			w.announceRepeats(before, answer, err)
		}
		if refused(err) && w.phase == repaired && answer.Run == 0 && w.resume(r) { // it subscribes to nothing any more
			state.pending = nil
			for _, e := range w.events {
				w.excuse("report", e.Mark, "its rebuild was given up")
			}
		}
		state.answer = answer
		if !answer.Done {
			return false
		}
	}
	f := w.observe()
	for _, e := range w.events {
		before := e.entered().Before(state.from.Add(time.Second))
		purged := len(state.answer.Purged) > 0 && time.Since(e.written) > w.shortestTopicRetention()-time.Second
		if handled := len(f.effectsOf("report", e.Mark)) > 0; before && handled || purged {
			r.excused[e.Mark] = "the rebuild begins after it"
		}
		r.repeats[e.Mark] = 0
	}
	must(w.database(w.settings["home"]).pool.Exec(call(), `delete from effect where reader = 'report'`))
	w.log.Info().Msg("the read model is empty")
	state.pending = nil
	w.resume(r)
	state.resumed = time.Now()
	return true
}
