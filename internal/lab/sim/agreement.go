package sim

import (
	"slices"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"jetmesh/admin/client"
	"jetmesh/internal/diagnose/doctor"
	"jetmesh/internal/eventstate"
)

// checkRows: the rows tell what the handlers saw, and the overview, doctor and the metrics tell what the rows do.
func checkRows(w *world, f *facts) {
	dead := 0
	for db, rows := range f.rows {
		dead += len(filter(rows, exhausted))
		for _, row := range rows {
			checkRow(w, f, db, row)
		}
	}
	if len(f.unmet) > 0 {
		return
	}
	needsPerson := slices.IndexFunc(f.waiting, func(why string) bool { return !strings.HasSuffix(why, "is postponed") })
	overview, err := w.admin(w.databases[0]).GetOverview(client.WithOutbox(call(), "*"))
	if needsPerson >= 0 {
		w.checks("silent", false, "overview")
	}
	allDone := w.phase == repaired && dead == 0
	switch {
	case err != nil:
		f.expect("answer", "overview", "%v", err)
	case needsPerson >= 0 && overview.State == client.OverviewStateOk:
		f.expect("silent", "overview", "%s, but it says %q", f.waiting[needsPerson], overview.Verdict)
	case allDone && w.checks("false-alarm", w.expectsAttention(overview) || w.namesOnlyLosses(f, overview)) && overview.State != client.OverviewStateOk:
		f.expect("false-alarm", "overview", "all work is done, but it says %q: %s", overview.Verdict, causeTexts(overview))
	}
	checkHealth(w, f)
	if needsPerson >= 0 && len(f.unmet) == 0 && len(f.findings()) == 0 {
		f.expect("silent", "doctor", "%s, but doctor finds nothing", f.waiting[needsPerson])
	}
	for db, rows := range f.rows {
		if got, want := w.gauge(db, "jetmesh_outbox_exhausted_events"), len(filter(rows, exhausted)); w.checks("miscounted", w.lacksRelay(db), db.name) && got != want {
			f.expect("miscounted", "metrics", "%s has %d exhausted events, but its relay says %d", db.name, want, got)
		}
	}
}

func checkRow(w *world, f *facts, db *database, row client.Event) {
	r, e := w.reader(row.Consumer), w.event(row.TraceId)
	if r == nil || e == nil {
		if w.phase == repaired && !settled(row) {
			f.expect("unsettled", row.Consumer, "%s of %s in %s stays %s %s", row.EventType, row.TraceId, db.name, row.Status, row.ErrorCode)
		}
		return
	}
	checkWait(w, f, r, e, row)
	runs := filter(f.runsOf(r.name, e.Mark), func(r run) bool { return r.succeeded })
	mayPass := len(w.twins(r, e)) > 0 || r.excused[e.Mark] != "" || row.Unowned
	switch {
	case row.Status == client.EventStatusDispatched && w.checks("not-handled", mayPass, row.Id) && len(runs) == 0 && !w.isSuperseded(db, row):
		f.expect("not-handled", r.name, "the row of %s is dispatched, but its handler never succeeded", e.Mark)
	case w.checks("unsettled", !settled(row) && w.phase == healed && w.waits(f, r, e) != "", row.Id) && !settled(row):
		f.expect(w.stuckOr("unsettled"), r.name, "the row of %s in %s stays %s %s, after %d successes", e.Mark, db.name, row.Status, row.ErrorCode, len(runs))
	}
}

// checkWait: a row says that it is postponed if its handler keeps postponing it, and only if that has ever done so.
func checkWait(w *world, f *facts, r *reader, e *event, row client.Event) {
	runs := f.runsOf(r.name, e.Mark)
	if len(runs) < 2 || settled(row) || r.name == "report" { // a reset postpones too
		return
	}
	saysSo := row.WaitReason.Code == eventstate.Postponed
	keepsOn := postpones(e.Script) && runs[len(runs)-1].postponed && runs[len(runs)-2].postponed
	deniesIt := !saysSo && (row.State == client.EventRetrying || row.WaitReason.Code == "queued")
	excused := len(w.twins(r, e)) > 0 || w.timesMarked(e.Mark) > 0 || len(f.rowsOf(r.rowConsumer(), e)) > 1
	if w.checks("disagree", excused, "wait", row.Id) && (saysSo && !postpones(e.Script) || keepsOn && deniesIt && w.phase == healed) {
		f.expect("disagree", r.name, "%s follows the script %q, but its row is %s, with the reason %q", e.Mark, e.Script, row.State, row.WaitReason.Code)
	}
}

// findings lists what doctor says about the work of all outboxes, without its remarks on the servers.
func (w *world) findings() (found []doctor.Finding) {
	nc := w.nats.Conn()
	defer nc.Close()
	for _, db := range w.databases {
		for _, finding := range doctor.Run(call(), doctor.Config{Pool: db.pool.Config(), Conn: nc}).Findings {
			if area, _, _ := strings.Cut(finding.Check, "."); finding.Level != doctor.OK && !slices.Contains([]string{"postgres", "nats", "clock"}, area) {
				w.log.Info().Msgf("doctor: %s: %s", finding.Check, finding.Found)
				found = append(found, finding)
			}
		}
	}
	return found
}

// gauge returns the value that an outbox's relays export, or -1.
func (w *world) gauge(db *database, name string) int {
	for _, relay := range w.instances("relay-" + db.name) {
		registry := prometheus.NewRegistry()
		if collector, ok := relay.serving.Load().(prometheus.Collector); ok {
			registry.MustRegister(collector)
		}
		for _, family := range must(registry.Gather()) {
			if family.GetName() == name {
				return int(family.Metric[0].GetGauge().GetValue())
			}
		}
	}
	return -1
}

// checkTraces: the trace of a mark names each of its rows.
func checkTraces(w *world) {
	f := w.gather()
	for db, rows := range f.rows {
		for _, row := range rows[:min(len(rows), 3)] {
			trace, err := w.admin(w.databases[0]).Trace(client.WithOutbox(call(), "*"), row.TraceId)
			if _, gone := w.admin(db).GetEvent(call(), row.Id); w.checks("incomplete", gone != nil, row.Id) && !names(trace, row.Id) {
				w.fail("incomplete", "trace", "the trace of %s lacks its event for %s in %s (%v)", row.TraceId, row.Consumer, db.name, err)
			}
		}
	}
}

// namesOnlyLosses reports whether the overview has only what no repair of the simulator brings back: an endpoint's purged
// events, the pause that a wipe has taken, or the order of a type that a subscriber has added.
func (w *world) namesOnlyLosses(f *facts, o client.Overview) bool {
	explained := map[string]bool{
		"subscription_missed": w.reader("hook") != nil && slices.ContainsFunc(w.events, func(e *event) bool { return w.hookMayMiss(f, e) }),
		"topic_late_history":  slices.ContainsFunc(w.readers, func(r *reader) bool { return w.isOrdered(r) && w.gotHistoryApart(f, r) }),
		"check_admin.pauses":  w.wipedSince(w.began) && len(stateOf[pauseState](w).pauses) > 0,
	}
	return len(o.Causes) > 0 && !slices.ContainsFunc(o.Causes, func(c client.Cause) bool {
		return (c.NeedsPerson || c.Code == client.EventsFailing) && !explained[c.ErrorCode]
	})
}

func causeTexts(o client.Overview) string {
	var texts []string
	for _, c := range o.Causes {
		texts = append(texts, c.Text)
	}
	return strings.Join(texts, " ")
}
