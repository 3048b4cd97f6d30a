package sim

import (
	"encoding/json"
	"slices"
	"time"

	"jetmesh/admin/client"
)

// decisions are an operator's actions on single events and in bulk. They aim at any row that has a mark's trace id:
// copies, edited events, and the requests, replies and timers of flows.
var decisions = feature{
	name: "decisions", needs: []string{"failures"},
	ops: []op{
		{"replay {mark} pick={|1|2} reset={|yes}", 3, onRow(func(w *world, l line, db *database, row client.Event) bool {
			return w.replay(db, row, l.arg("reset") != "")
		})},
		{"skip {mark} pick={|1|2}", 3, onRow(func(w *world, _ line, db *database, row client.Event) bool { return w.skip(db, row) })},
		{"edit {mark} pick={|1|2}", 2, onRow(edit)},
		{"mark-failed {mark} pick={|1|2}", 1, onRow(markFailed)},
		{"mark-dispatched {mark} pick={|1|2}", 1, onRow(func(w *world, _ line, db *database, row client.Event) bool {
			_, err := w.admin(db).DispatchEvent(call(), row.Id, client.Action{Reason: "the history says so"})
			return w.decided(row, false, err)
		})},
		{"cancel-run {mark} then={retry|retry|skip}", 1, onRow(cancelRun)},
		{"drop-scheduled {mark} at={outbox}", 1, dropScheduled},
		{"replay-letter {mark} pick={|1} at={outbox}", 2, onLetter(false)},
		{"discard-letter {mark} pick={|1} at={outbox}", 1, onLetter(true)},
		{"replay-all {consumer} at={outbox}", 2, replayConsumer},
		{"give-up {consumer} at={outbox}", 1, giveUp},
	},
	words: map[string]string{
		"steps-replay": "admin:record admin:commit relay:event handler:record handler:outcome",
		"steps-skip":   "admin:record admin:commit admin:change relay:commit",
		"steps-edit":   "admin:record admin:commit admin:change relay:event",
	},
	next: map[string]string{
		"retrying": "replay skip edit mark-failed", "running": "skip mark-failed mark-dispatched replay cancel-run", "stuck": "cancel-run", "lagging": "skip", "failing": "skip replay mark-failed",
		"exhausted": "replay skip edit edit replay-letter discard-letter replay-all", "handled": "replay", "scheduled": "drop-scheduled",
		"asking": "skip replay drop-scheduled", "awaiting": "skip give-up", "undoing": "skip replay", "unheard": "skip skip mark-dispatched replay",
		"edit": "replay-letter replay-letter replay replay-all edit", "skip": "replay-letter replay edit", "replay": "skip edit replay",
	},
	safety: checkDecisions,
	atRest: checkUnskipped,
}

// A decision keeps an owner from running an event, until the next one.
type decision struct {
	consumer, mark, eventID string
	kind                    string
	since                   time.Time
	edited                  bool
}

type decisionState struct {
	standing []decision
	skipped  []string
	failed   []span // of the marks that operators have failed; each counts as an attempt
	edits    []span // of marks
	resets   []decision
	unsent   []decision // skips of rows that were never sent, which no other decision has met
}

// onRow picks one of a mark's rows, and prefers those that are not handled.
func onRow(act func(*world, line, *database, client.Event) bool) func(*world, line) bool {
	return func(w *world, l line) bool {
		var rows []client.Event
		homes := map[string]*database{}
		for _, db := range w.databases {
			list, _ := all(w.admin(db).Events(call(), client.ListEventsParams{TraceId: l.target()})) // an outbox that does not answer has no target
			for _, row := range slices.Backward(list) {
				rows = append(rows, row)
				homes[row.Id] = db
			}
		}
		if open := filter(rows, func(row client.Event) bool { return row.Status != client.EventStatusDispatched }); len(open) > 0 {
			rows = open
		}
		if len(rows) == 0 {
			return false
		}
		row := rows[number(l.arg("pick"))%len(rows)]
		return act(w, l, homes[row.Id], row)
	}
}

func (w *world) replay(db *database, row client.Event, reset bool) bool {
	w.lift(row.Consumer, row.TraceId)
	began := time.Now()
	_, err := w.admin(db).ReplayEvent(call(), row.Id, client.ReplayAction{ResetRetries: reset})
	if state := stateOf[decisionState](w); reset && exhausted(row) && err == nil {
		state.resets = append(state.resets, decision{consumer: row.Consumer, mark: row.TraceId, eventID: row.Id, since: began})
	}
	if r := w.reader(row.Consumer); r != nil && !r.once && !refused(err) && (w.skipMetRun(r, row) || w.replayMetRun(r, row, began)) {
		r.repeats[row.TraceId]++
	}
	return err == nil
}

// replayMetRun reports whether a retry was running during a replay that began at some time and has just ended. That
// run may succeed unrecorded.
func (w *world) replayMetRun(r *reader, row client.Event, began time.Time) bool {
	return row.Status == client.EventStatusFailed && slices.ContainsFunc(w.observe().runsOf(r.name, row.TraceId), func(run run) bool {
		return run.began.Before(began) && (run.ended.IsZero() || run.succeeded && run.ended.After(began))
	})
}

// skipMetRun reports whether a row was skipped while its handler was running. That run may succeed unrecorded.
func (w *world) skipMetRun(r *reader, row client.Event) bool {
	at := row.SettledAt.Add(-w.settings.duration("skew"))
	return row.Status == client.EventStatusSkipped && slices.ContainsFunc(w.observe().runsOf(r.name, row.TraceId), func(run run) bool {
		return run.began.Before(at.Add(2*time.Second)) && (run.ended.IsZero() || run.ended.After(at.Add(-time.Second)))
	})
}

// lift ends the skips of a mark, or of all marks, because an operator may have overruled them.
func (w *world) lift(consumer, mark string) {
	w.noteCrateReplay(consumer, mark)
	state := stateOf[decisionState](w)
	state.standing = filter(state.standing, func(d decision) bool { return d.edited || d.consumer != consumer || d.mark != mark && mark != anyMark })
}

func (w *world) skip(db *database, row client.Event) bool {
	_, err := w.admin(db).SkipEvent(call(), row.Id, client.Action{Reason: "the history says so"})
	return w.decided(row, false, err)
}

// cancelRun waits until a run can have been reported. A stuck event that is retried must keep all its attempts.
func cancelRun(w *world, l line, db *database, row client.Event) bool {
	time.Sleep(3 * time.Second)
	began, why := time.Now(), client.CancelAction{Reason: "the history says so"}
	if l.arg("then") == "skip" {
		_, err := w.admin(db).CancelRunAndSkip(call(), row.Id, why)
		return w.decided(row, false, err)
	}
	answer, err := w.admin(db).CancelRun(call(), row.Id, why)
	if e := w.event(row.TraceId); answer.Code == "stopped" && answer.Run.Attempt == 1 && e != nil && e.Script == "stuck" && time.Since(answer.Run.Since) < handlerTimeout {
		state := stateOf[decisionState](w)
		state.resets = append(state.resets, decision{consumer: row.Consumer, mark: row.TraceId, eventID: row.Id, since: began})
	}
	return err == nil
}

func edit(w *world, _ line, db *database, row client.Event) bool {
	var fields map[string]any
	shown, err := w.admin(db).GetEvent(call(), row.Id)
	if err != nil || json.Unmarshal(shown.Payload, &fields) != nil || fields == nil || fields["script"] == "write" {
		return false
	}
	fields["edited"] = true
	if fields["cents"] != nil {
		fields["cents"] = price / 2
		fields["Script"] = ""
	}
	began, reopened := time.Now(), w.mayBeReopened(row)
	editedBefore := slices.ContainsFunc(stateOf[decisionState](w).edits, func(s span) bool { return s.of == row.TraceId })
	_, err = w.admin(db).ReplaceEvent(call(), row.Id, client.EventEdit{Payload: must(json.Marshal(fields)), Reason: "the history says so"})
	for _, r := range w.readersOf(row.Consumer) {
		if !refused(err) && (row.Replaces != "" || w.rebuilt() || reopened || r.source != "" && editedBefore) { // another edited event
			r.repeats[row.TraceId]++
		}
	}
	if state := stateOf[decisionState](w); !refused(err) {
		if row.Status == client.EventStatusSkipped {
			began = row.SettledAt.Add(-w.settings.duration("skew"))
		}
		state.edits = append(state.edits, span{of: row.TraceId, from: began, to: time.Now()})
	}
	return w.decided(row, true, err)
}

// editMetRun reports whether an event was edited, or skipped and then edited, while its first payload could still
// succeed: its handler was running, or an accident kept the decision and the outcome from meeting.
func (w *world) editMetRun(f *facts, r *reader, e *event) bool {
	return slices.ContainsFunc(stateOf[decisionState](w).edits, func(edit span) bool {
		return edit.of == e.Mark && slices.ContainsFunc(f.runsOf(r.name, e.Mark), func(run run) bool {
			running := run.began.Before(edit.from.Add(2*time.Second)) && run.ended.After(edit.from.Add(-time.Second))
			unrecorded := w.shaken(run.began, edit.from, "relay-"+e.outbox.name) // so the row could be skipped after its success
			return !run.Edited && run.succeeded && (running || unrecorded || w.shaken(edit.from, edit.to, run.process, "admin-"+e.outbox.name))
		})
	})
}

// decidedAt returns the time by which an operator's decision has released the events behind a failed run, or zero.
func (w *world) decidedAt(failed run) time.Time {
	for _, d := range stateOf[decisionState](w).standing {
		if w.handlerOf(d.consumer) == failed.reader && d.mark == failed.Mark && !d.edited && d.since.After(failed.ended) {
			return d.since.Add(w.settings.duration("poll"))
		}
	}
	return time.Time{}
}

const wasSkipped = "an operator has skipped it"

// wasEdited excuses a reader from an event's first payload. Held events still wait for the second.
const wasEdited = "an operator has edited it"

func (w *world) decided(row client.Event, edited bool, err error) bool {
	state := stateOf[decisionState](w)
	if !refused(err) {
		isFirst := !w.skippedMark(row.TraceId) && !slices.ContainsFunc(w.readers, func(r *reader) bool { return r.excused[row.TraceId] != "" })
		state.unsent = filter(state.unsent, func(d decision) bool { return d.mark != row.TraceId })
		if isFirst && !edited && row.PublishedAt.IsZero() {
			state.unsent = append(state.unsent, decision{consumer: row.Consumer, mark: row.TraceId})
		}
		state.skipped = append(state.skipped, row.TraceId)
		why := wasSkipped
		if r := w.reader(row.Consumer); edited && err == nil && r != nil && r.excused[row.TraceId] == "" {
			why = wasEdited
		}
		for _, r := range w.readersOf(row.Consumer) {
			if r.rowConsumer() == row.Consumer || row.PublishedAt.IsZero() { // a row that was sent is copied all the same
				r.excused[row.TraceId] = why
			}
		}
		w.disturb(row.TraceId)
	}
	if err == nil {
		state.standing = append(state.standing, decision{row.Consumer, row.TraceId, row.Id, row.EventType, time.Now(), edited})
	}
	return err == nil
}

func markFailed(w *world, _ line, db *database, row client.Event) bool {
	_, err := w.admin(db).FailEvent(call(), row.Id, client.FailAction{Reason: "the history says so"})
	for _, r := range w.readersOf(row.Consumer) {
		if !refused(err) && r.rowConsumer() == row.Consumer { // its handler may be running, and the replay follows later events
			r.unordered[row.TraceId] = true
			if !r.once {
				r.repeats[row.TraceId]++
			}
		}
	}
	if state := stateOf[decisionState](w); !refused(err) {
		state.failed = append(state.failed, span{of: row.TraceId, from: time.Now()})
	}
	w.disturb(row.TraceId)
	return err == nil
}

func (w *world) timesMarked(mark string) int {
	return len(filter(stateOf[decisionState](w).failed, func(s span) bool { return s.of == mark }))
}

// dropScheduled cancels a scheduled event of a mark, which may be a flow's deadline.
func dropScheduled(w *world, l line) bool {
	list, _ := all(w.adminAt(l).ScheduledEvents(call()))
	list = filter(list, func(row client.Event) bool { return row.TraceId == l.target() })
	if len(list) == 0 {
		return false
	}
	_, err := w.adminAt(l).CancelScheduledEvent(call(), list[0].Id, client.Action{Reason: "the history says so"})
	for _, r := range w.readers {
		if !refused(err) {
			r.excused[l.target()] = "an operator has cancelled it"
		}
	}
	return err == nil
}

// checkDecisions: an event that was skipped does not run, and a payload that was corrected does not come back.
func checkDecisions(w *world, f *facts) {
	checkResets(w, f)
	for _, d := range stateOf[decisionState](w).standing {
		w.checks(map[bool]string{false: "overruled", true: "uncorrected"}[d.edited], w.hit(d.since.Add(-patience), d.since, "handler"), d.eventID)
		for _, r := range f.runsOf(w.handlerOf(d.consumer), d.mark) {
			deaf := w.hit(d.since.Add(-patience), r.began, r.process)
			switch late := r.began.After(d.since.Add(2*time.Second)) && !deaf; {
			case late && r.eventID == d.eventID:
				w.fail("overruled", d.consumer, "%s was skipped at %s, and ran at %s", d.mark, w.clock(d.since), w.clock(r.began))
			case late && d.edited && !r.Edited && r.reader == d.consumer: // a tap may have several rows for a mark
				w.fail("uncorrected", d.consumer, "%s was edited at %s, and ran with its first payload at %s", d.mark, w.clock(d.since), w.clock(r.began))
			}
		}
	}
}

// checkUnskipped: if an event was skipped before it was sent, and its owner has run it after all, so have its listeners.
func checkUnskipped(w *world, f *facts) {
	for _, d := range stateOf[decisionState](w).unsent {
		for _, e := range filter(w.events, func(e *event) bool { return e.Mark == d.mark && len(f.effectsOf(d.consumer, d.mark)) > 0 }) {
			for _, r := range filter(w.readers, func(r *reader) bool { return r.source == d.consumer && r.excused[d.mark] == wasSkipped }) {
				excused := w.dutyUnlessExcused(f, r, e) != shall || w.waits(f, r, e) != ""
				if w.checks("lost", excused, r.name, d.mark, "replayed") && len(f.runsOf(r.name, d.mark)) == 0 {
					f.expect("lost", r.name, "%s was skipped and replayed, and has reached only its owner", d.mark)
				}
			}
		}
	}
}

// skippedMark reports whether an operator may have skipped one of a mark's rows.
func (w *world) skippedMark(mark string) bool {
	return slices.Contains(stateOf[decisionState](w).skipped, mark)
}

// checkResets: after a cancelled first run, or a replay that resets the attempts, the handler is told that it has all of them again.
func checkResets(w *world, f *facts) {
	for _, reset := range stateOf[decisionState](w).resets {
		runs := filter(f.runsOf(w.handlerOf(reset.consumer), reset.mark), func(r run) bool { return r.eventID == reset.eventID && !r.began.Before(reset.since) })
		e := w.event(reset.mark)
		if len(runs) == 0 || e == nil || runs[0].attempt == 0 {
			continue
		}
		next := runs[0]
		spentUnseen := next.settings["batch"] != "0" || w.timesMarked(e.Mark) > 0 || w.mayHaveAwaitedNote(f, e, next)
		excused := spentUnseen || w.shaken(reset.since, next.began, "admin", "relay", "handler")
		if w.checks("attempts", excused, reset) && next.last-next.attempt+1 < next.settings.attempts() {
			w.fail("attempts", reset.consumer, "after a reset or a cancelled run, attempt %d of %s is told that %d is the last", next.attempt, e.Mark, next.last)
		}
	}
}
