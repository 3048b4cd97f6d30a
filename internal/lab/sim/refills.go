package sim

import (
	"context"
	"slices"
	"time"

	"jetmesh/admin/client"
	"jetmesh/internal/operator"
)

// refills sends a consumer's events to one of its subscriptions again.
var refills = feature{
	name: "refills", needs: []string{"failures"},
	ops:   []op{{"refill {subscription} forget={|yes} at={outbox}", 4, refill}},
	words: map[string]string{"steps-refill": "operator:event operator:commit handler:record handler:record handler:commit handler:outcome"},
	situations: []situation{
		{name: "refilling", lines: "{emit} script={|flaky|flaky}; until {mark} handled; wait 300ms; refill {subscription} forget=yes at={outbox}"},
	},
	next:   map[string]string{"handled": "refill", "recovered": "refill refill", "retrying": "refill", "wipe": "refill"},
	atRest: checkRefills,
}

func refill(w *world, l line) bool {
	r, forget := w.readerOrStandIn(l.target()), l.arg("forget") != ""
	var done operator.Refilled
	db := w.database(l.arg("at"))
	before, _ := all(w.admin(db).Events(call())) // without an answer, nothing is expected
	began, handled := time.Now(), w.observe()
	err := w.direct(db, func(ctx context.Context, i *instance, op operator.Operator) (err error) { // a failed refill may have done a part
		opts := operator.RefillOptions{ForgetNotes: forget, Inbox: operator.Database{DB: i.home()}}
		done, err = op.Refill(ctx, r.subscription, r.consumer(), w.began.Add(-time.Hour), time.Now().Add(time.Hour), opts)
		return err
	})
	r.refilledAt = time.Now()
	if r.repeats != nil && (err != nil || done != operator.Refilled{}) {
		w.resend(handled, r)
		for _, e := range w.events {
			if forget || !r.once {
				r.repeats[e.Mark]++
			}
		}
	}
	if err == nil && forget && r.owes != nil && !r.hasQueue() {
		for _, row := range before {
			if row.Consumer == r.rowConsumer() && row.Status == client.EventStatusDispatched && !row.Unowned {
				expected := stateOf[[]refilled](w)
				*expected = append(*expected, refilled{r, row.TraceId, began, len(handled.effectsOf(r.name, row.TraceId))})
			}
		}
	}
	return done.Published > 0
}

// A refilled event was handled by its owner, whose note an operator has then deleted.
type refilled struct {
	reader  *reader
	mark    string
	at      time.Time
	effects int // that were committed by then
}

// checkRefills: such an event runs again, if only by an earlier refill that is still under way. Only a lost store can lose a refill, since its row stays settled.
func checkRefills(w *world, f *facts) {
	for _, x := range *stateOf[[]refilled](w) {
		e, r := w.event(x.mark), x.reader
		if e == nil || w.phase != repaired {
			continue
		}
		_, erased := (*stateOf[erasedMarks](w))[x.mark]
		excused := w.wipedSince(x.at) || r.excused[x.mark] != "" || len(w.twins(r, e)) > 0 || r.name == "report" && w.rebuilt() || erased
		committedSince := len(f.effectsOf(r.name, x.mark)) > x.effects
		succeededSince := func(run run) bool {
			committedLate := committedSince && w.hit(run.ended, run.ended.Add(time.Millisecond), run.process) && w.hit(x.at, x.at, run.process)
			return run.succeeded && (run.ended.After(x.at) || run.batchEnded.After(x.at) || committedLate)
		}
		if w.checks("unrefilled", excused, x.mark, x.at) && !slices.ContainsFunc(f.runsOf(r.name, x.mark), succeededSince) {
			f.expect("unrefilled", r.name, "%s was refilled at %s, but has not succeeded since", x.mark, w.clock(x.at))
		}
	}
}
