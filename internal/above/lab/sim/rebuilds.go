package sim

import (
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
	repair: func(w *world) { w.finishRebuild() },
}

type rebuildState struct {
	ever    bool
	pending *client.TopicRebuildAction
	from    time.Time
	answer  client.TopicRebuild
}

func (w *world) rebuilt() bool { return stateOf[rebuildState](w).ever }

func rebuild(w *world, l line) bool {
	state := stateOf[rebuildState](w)
	if state.pending != nil {
		return false
	}
	from, at := startOf(l)
	action := client.TopicRebuildAction{From: from, Force: l.arg("force") != ""}
	answer, err := w.adminAt(l).RebuildSubscriber(call(), "report", action)
	if refused(err) {
		return false
	}
	*state = rebuildState{ever: true, pending: &action, from: at, answer: answer}
	r := w.reader("report")
	r.stopped, r.repeats[anyMark] = "being rebuilt", 1
	for _, e := range w.events { // until it is emptied, the read model may have anything
		r.repeats[e.Mark]++
	}
	return err == nil
}

// finishRebuild repeats the command until it is done, empties the read model, and resumes its subscription.
func (w *world) finishRebuild() bool {
	state, api, r := stateOf[rebuildState](w), w.admin(w.databases[0]), w.reader("report")
	if state.pending == nil {
		return false
	}
	if !state.answer.Done {
		state.pending.Force = true
		answer, err := api.RebuildSubscriber(call(), "report", *state.pending)
		if refused(err) && w.phase == repaired && answer.Run == 0 && w.resume(r) { // it subscribes to nothing any more
			state.pending = nil
			for _, e := range w.events {
				w.excuse("report", e.Mark, "its rebuild was given up")
			}
		}
		if state.answer = answer; !answer.Done {
			return false
		}
	}
	f := w.observe()
	for _, e := range w.events {
		before := e.entered().Before(state.from.Add(w.settings.duration("skew").Abs() + time.Second))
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
	return true
}
