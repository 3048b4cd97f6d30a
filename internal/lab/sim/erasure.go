package sim

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/admin/client"
)

// erasure forgets an aggregate in all outboxes.
var erasure = feature{
	name:   "erasure",
	ops:    []op{{"erase {1|2|3} skip={|yes|yes} at={outbox}", 2, erase}},
	words:  map[string]string{"steps-erase": "admin:commit admin:change admin:record"},
	next:   map[string]string{"retrying": "erase", "exhausted": "erase", "running": "erase", "paused": "erase", "scheduled": "erase", "awaiting": "erase"},
	safety: checkErasedRuns,
	finish: checkErased,
}

// erasedMarks says when an erasure of a mark has succeeded.
type erasedMarks map[string]time.Time

// erasures lists, by aggregate, those that were not refused.
type erasures []span

// erasedBetween reports whether an erasure of an aggregate may have been at work between two times of Postgres's clock.
func (w *world) erasedBetween(aggregate string, from, to time.Time) bool {
	skew := w.settings.duration("skew")
	return slices.ContainsFunc(*stateOf[erasures](w), func(s span) bool {
		s = s.longer(aftermath) // its job may outlast the wait for it
		return s.of == aggregate && s.overlaps(from.Add(-skew), to.Add(-skew))
	})
}

func erase(w *world, l line) bool {
	api, began, aggregate := w.adminAt(l), time.Now(), l.target()
	jobs, err := api.EraseAggregate(client.WithOutbox(call(), "*"), client.EraseAction{AggregateType: "order", AggregateId: aggregate,
		Tenant: l.arg("tenant"), SkipUnfinished: l.arg("skip") != "", Reason: "the history says so"})
	if refused(err) {
		return false
	}
	complete := err == nil && len(jobs.Items) == len(w.databases)
	for _, job := range jobs.Items {
		job, err = awaitJob(w.admin(w.database(job.Outbox)), job, nil)
		complete = complete && err == nil && job.Result == client.JobResultComplete
	}
	*stateOf[erasures](w) = append(*stateOf[erasures](w), span{of: aggregate, from: began, to: time.Now()})
	erased := stateOf[erasedMarks](w)
	if *erased == nil {
		*erased = erasedMarks{}
	}
	for _, e := range filter(w.events, func(e *event) bool { return e.Aggregate == aggregate }) {
		ownerless := w.history.has("owner=absent") || w.history.has("absent=handler") || w.wipedSince(w.began)
		if l.arg("skip") != "" || ownerless || e.consumer == "" { // neither the log nor a handover has it afterwards
			for _, r := range w.readers {
				r.excused[e.Mark] = "it was erased"
			}
		}
		if complete && e.void == "" && e.committed.Before(began) {
			(*erased)[e.Mark] = time.Now()
		}
	}
	w.disturb(anyMark)
	w.eraseFlows(aggregate)
	return complete && len(*erased) > 0
}

// checkErasedRuns: nobody gets an erased payload, except those who held it then.
func checkErasedRuns(w *world, f *facts) {
	for _, r := range f.runs {
		if at, ok := (*stateOf[erasedMarks](w))[r.Mark]; ok && w.checks("unerased", w.shaken(at, at, r.process), r.Mark, r.began) && r.began.After(at.Add(aftermath)) {
			w.fail("unerased", r.reader, "%s was erased at %s, but it got the payload at %s", r.Mark, w.clock(at), w.clock(r.began))
		}
	}
}

// eraseForEachTenant names each tenant in turn, since jetmesh erases nothing if several have the aggregate and none is named.
func eraseForEachTenant(w *world, aggregate string) bool {
	tenants := map[string]bool{}
	for _, e := range filter(w.events, func(e *event) bool { return e.Aggregate == aggregate && e.tenant != "" }) {
		tenants[e.tenant] = true
	}
	if len(tenants) < 2 {
		tenants = map[string]bool{"": true}
	}
	for _, tenant := range slices.Sorted(maps.Keys(tenants)) {
		if !erase(w, line{"erase", aggregate, "skip=yes", "tenant=" + tenant}) {
			return false
		}
	}
	return true
}

// checkErased repeats the erasures, as the manual says, and then searches all tables and streams.
func checkErased(w *world) {
	erased := *stateOf[erasedMarks](w)
	done := map[string]bool{}
	for mark := range erased {
		if aggregate := w.event(mark).Aggregate; !done[aggregate] {
			done[aggregate] = true
			if !eraseForEachTenant(w, aggregate) {
				w.fail("unfinished", "erase", "the erasure of %s fails in a healthy mesh", aggregate)
				return
			}
		}
	}
	search := func(place string, content []byte) {
		for mark := range erased {
			w.checks("unerased", false, mark)
			secret := w.event(mark).Secret
			if bytes.Contains(content, []byte(secret)) || bytes.Contains(content, []byte(hex.EncodeToString([]byte(secret)))) {
				w.fail("unerased", place, "it still has the secret of %s: %.300q", mark, content)
			}
		}
	}
	for _, db := range w.databases {
		tables, _ := db.pool.Query(call(), `select tablename from pg_tables where schemaname = 'mesh'`)
		for _, table := range must(pgx.CollectRows(tables, pgx.RowTo[string])) {
			rows, _ := db.pool.Query(call(), `select t::text from mesh.`+table+` t`)
			for _, row := range must(pgx.CollectRows(rows, pgx.RowTo[string])) {
				search(table, []byte(row))
			}
		}
	}
	for info := range must(jetstream.New(w.nats.Conn())).ListStreams(call()).Info() {
		stream := must(must(jetstream.New(w.nats.Conn())).Stream(call(), info.Config.Name))
		for seq := uint64(1); ; seq++ {
			msg, err := stream.GetMsg(call(), seq, jetstream.WithGetMsgSubject(">"))
			if err != nil {
				break
			}
			seq = msg.Sequence
			search(info.Config.Name, fmt.Append(msg.Data, msg.Header))
		}
	}
}
