package sim

import (
	"context"
	"time"

	"jetmesh/admin/client"
	"jetmesh/internal/operator"
)

func replayConsumer(w *world, l line) bool {
	db, consumer, yes := w.database(l.arg("at")), l.target(), true
	dead := func(db *database) []client.Event {
		rows, _ := all(w.admin(db).Events(call(), client.ListEventsParams{Consumer: []string{consumer}}))
		return filter(rows, exhausted)
	}
	before := map[*database][]client.Event{}
	for _, db := range w.databases {
		before[db] = dead(db)
	}
	w.lift(consumer, anyMark)
	job, err := w.admin(db).ReplayEvents(call(), client.EventReplayBatch{Filter: &client.EventFilter{Consumer: client.Values{consumer}, Exhausted: &yes}, ResetRetries: true})
	others := job.OtherOutboxes
	if job, err = awaitJob(w.admin(db), job, err); err != nil {
		return false
	}
	w.checkCovers("replay-all", db, others, func(other *database) bool { return len(before[other]) > 0 })
	if w.checks("left-out", w.shaken(time.Now(), time.Now(), "admin-"+db.name), job.Id) && job.Total < len(before[db]) {
		w.fail("left-out", "replay-all", "%s had %d dead letters for %s, but the job took %d", db.name, len(before[db]), consumer, job.Total)
	}
	return job.Done > 0
}

func giveUp(w *world, l line) bool {
	db, consumer := w.database(l.arg("at")), l.target()
	var done operator.GivenUp
	err := w.direct(db, func(ctx context.Context, _ *instance, op operator.Operator) (err error) {
		done, err = op.GiveUp(ctx, operator.Unwanted{Consumer: consumer}, operator.Action{By: "operator"})
		return err
	})
	f := w.observe()
	for _, e := range w.events {
		for _, r := range w.readersOf(consumer) {
			if e.outbox == db && len(f.effectsOf(r.name, e.Mark)) == 0 {
				r.excused[e.Mark] = "an operator has given its consumer up"
			}
		}
	}
	for _, kind := range eventTypes {
		w.register(registration{consumer: consumer, kind: kind, asked: time.Now(), ends: true}, true, err)
	}
	w.disturb(anyMark)
	if consumer == "flow-ship" && err == nil {
		stateOf[flowState](w).givenUp = true
	}
	return done != operator.GivenUp{}
}
