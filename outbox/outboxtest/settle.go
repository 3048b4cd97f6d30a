package outboxtest

import (
	"context"
	"fmt"
	"slices"
	"time"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/taps"
	"jetmesh/internal/outbox/line"
	"jetmesh/internal/upkeep"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// Settle runs the relay and the handlers until every event is handled, skipped, exhausted, or held behind an exhausted
// one. It also waits for taps, for the subscribers' copies of published events, and for events that handlers write or
// publish. Events for a consumer without a subscription stay pending, because they belong to another service. Scheduled
// events count once they are due (see [Env.Advance]), unless another event has taken their key.
//
// After Env.Timeout it fails the test and lists the events.
func (e *Env) Settle() {
	e.tb.Helper()
	e.start(func(mesh.Subscription) bool { return true })
	if !e.relaying { // after the handlers, so that it knows their owners and taps from its start
		relay, err := outbox.NewRelay(e.Pool, e.newMesh(e.Mesh.Conn()), outbox.RelayConfig{Schema: e.Schema, PollInterval: 20 * time.Millisecond, Logger: e.Logger})
		e.check("make a relay", err)
		e.Go(relay.Run)
		e.relaying = true
	}
	e.await(e.unsettled)
	sweeper := upkeep.DeadSweeper{Mesh: e.Mesh, Owns: func(string) bool { return true }} // the relay's own comes seconds later
	e.check("remove the dead letters of settled events", sweeper.Sweep(e.tb.Context()))
	e.logTaken()
	e.logLateDeadlines()
}

// start runs the chosen subscriptions that are not running yet.
func (e *Env) start(chosen func(mesh.Subscription) bool) {
	e.tb.Helper()
	subs := slices.DeleteFunc(slices.Clone(e.unstarted), func(s mesh.Subscription) bool { return !chosen(s) })
	e.unstarted = slices.DeleteFunc(e.unstarted, chosen)
	if len(subs) == 0 {
		return
	}
	e.started = true
	m := e.newMesh(e.Mesh.Conn())
	m.Handle(subs...)
	e.Go(func(ctx context.Context) error {
		if err := engine.Of(m).Run(ctx); engine.Of(m).WaitStarted(ctx) == nil { // a failed start is reported below
			return err
		}
		return nil
	})
	ctx, cancel := context.WithTimeout(e.tb.Context(), e.Timeout)
	defer cancel()
	e.check("start the subscribers", engine.Of(m).WaitStarted(ctx))
}

// countEvents reads all tables in one snapshot, so it cannot miss an event that the relay is moving.
const countEvents = `
select count(*), count(*) filter (where (consumer = any($2) or consumer = any($1) and status = 'pending' and published_at is null and log_position is null)
			and (status in ('pending', 'dispatching') or status = 'failed' and next_retry_at is not null)
			and not ` + line.Blocked + `
		or unowned and consumer = any($2) and (select unowned_from from {{schema}}.meta) ? consumer),
	(select count(*) from ` + dueEvents + ` where not taken) + (select count(*) from {{schema}}.recurring where check_at <= now()), ` + countUncopied + `
	+ (select count(*) from {{schema}}.outbox o where ` + taps.Uncopied + `)
from {{schema}}.outbox r`

// unsettled describes the work that is still in progress, or returns "". It reads the table before and after the
// stream, because a handler may write an event and ack its own message in between.
func (e *Env) unsettled() string {
	if why := e.unsynced(); why != "" {
		return why
	}
	all, err := engine.Of(e.Mesh).Registry.Taps(e.tb.Context())
	e.check("read the taps", err)
	if why := e.unknownTap(all); why != "" {
		return why
	}
	var owned, tapped []string
	for _, d := range e.durables() {
		owned = append(owned, d.Consumers...)
		for _, consumer := range d.Consumers {
			tapped = append(tapped, all[consumer].Source)
		}
	}
	count := func() (all, open, due, uncopied int) {
		e.check("count events", e.Pool.QueryRow(e.tb.Context(), e.Schema.SQL(countEvents), tapped, owned).Scan(&all, &open, &due, &uncopied))
		return all, open, due, uncopied
	}
	before, open, due, uncopied := count()
	if due > 0 {
		return fmt.Sprintf("%d scheduled events are due but not in the outbox: end any transaction that has written their keys or changed them", due)
	}
	if uncopied > 0 {
		return fmt.Sprintf("%d events are not copied for their subscribers", uncopied)
	}
	if open > 0 {
		return fmt.Sprintf("%d of %d events are not settled", open, before)
	}
	for _, d := range e.durables() {
		if d.Lag() > 0 {
			return fmt.Sprintf("subscriber %s has not finished %d of its messages", d.Subscription, d.Lag())
		}
	}
	if after, open, due, uncopied := count(); after != before || open+due+uncopied > 0 {
		return "events are still being written"
	}
	return ""
}

// unknownTap names a tap that the relay has not stored yet, or returns "".
func (e *Env) unknownTap(all taps.All) string {
	for consumer, t := range all {
		var types int
		e.check("read the relay's taps", e.Pool.QueryRow(e.tb.Context(), e.Schema.SQL(`select count(*) from {{schema}}.tap where consumer = $1`), consumer).Scan(&types))
		if types != len(t.Types) {
			return "the relay does not know the types of " + consumer
		}
	}
	return ""
}

func (e *Env) durables() []meshtype.Durable {
	list, err := engine.Of(e.Mesh).Registry.Durables(e.tb.Context())
	e.check("list subscribers", err)
	return list
}

// await polls until obstacle has returned "" twice in a row: NATS counts a new message for its consumers a moment after
// it has stored it.
func (e *Env) await(obstacle func() string) {
	e.tb.Helper()
	deadline := time.Now().Add(e.Timeout)
	for clear := 0; ; time.Sleep(10 * time.Millisecond) {
		e.checkRunning()
		switch why := obstacle(); {
		case why == "":
			clear++
			if clear == 2 {
				return
			}
		case time.Now().After(deadline):
			e.tb.Fatalf("outboxtest: after %s, %s\n%s", e.Timeout, why, e.listing())
		default:
			clear = 0
		}
	}
}
