package doctor

import (
	"context"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/engine/wire"
	"jetmesh/internal/text/quantity"
	"jetmesh/internal/upkeep"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// maxHeldAggregates bounds the aggregates that checkHeldEvents counts.
const maxHeldAggregates = 1000

// returnedEventsSQL counts the events that handlers have returned to a relay before 0.3, which stores them as
// postponed.
const returnedEventsSQL = `
select consumer, count(*) from (
	select consumer, error_code from {{schema}}.outbox where tracked_status between 'redeliver' and 'redeliver'
	order by tracked_status, seq limit 20000
) o where error_code = $1 group by consumer order by consumer`

// checkHeldEvents reports events that wait because their subscription sets HoldOnFailure.
var checkHeldEvents = check{"outbox.held", func(ctx context.Context, e *examination) (findings []Finding, err error) {
	var held []outbox.HeldAggregate
	err = e.read(ctx, func(tx pgx.Tx) error {
		rows, _ := tx.Query(ctx, e.Schema.SQL(returnedEventsSQL), wire.CodeHeld) // CollectRows returns the error
		if findings, err = pgx.CollectRows(rows, scanReturned); err != nil {
			return err
		}
		held, err = e.Schema.HeldAggregates(ctx, tx, maxHeldAggregates)
		return err
	})
	atLeast := ""
	if len(held) == maxHeldAggregates {
		atLeast = "at least "
	}
	// Ignore aggregates that are about to be released, or whose head needs no operator.
	held = slices.DeleteFunc(held, func(h outbox.HeldAggregate) bool { return h.Head == "" || h.HeadInProgress })
	for len(held) > 0 {
		first, aggregates, events := held[0], 0, int64(0)
		held = slices.DeleteFunc(held, func(h outbox.HeldAggregate) bool {
			if h.Consumer == first.Consumer {
				aggregates++
				events += h.Events
			}
			return h.Consumer == first.Consumer
		})
		verb := "are"
		if events == 1 {
			verb = "is"
		}
		f := ok("%s%s of %s %s held, the oldest for %s: %s/%s behind event %s",
			atLeast, quantity.Of(events, "event"), quantity.Of(aggregates, "aggregate"), verb, formatAge(first.Oldest), first.AggregateType, first.AggregateID, first.Head).
			level(Warning, "fix the cause, then replay or skip the exhausted events of %s: the held events follow in order", first.Consumer).
			fact("events", events).fact("aggregates", aggregates).fact("eventId", first.Head).fact("oldestAgeSeconds", seconds(first.Oldest))
		f.Subject = first.Consumer
		findings = append(findings, f)
	}
	return findings, err
}}

func scanReturned(row pgx.CollectableRow) (Finding, error) {
	var consumer string
	var events int64
	err := row.Scan(&consumer, &events)
	f := ok("%s subscriber sets HoldOnFailure, and a relay before 0.3 sent them", quantity.Phrase(events, "event waits because its", "events wait because their")).
		level(Error, "upgrade the active relay: the events then follow in order").fact("events", events)
	f.Subject = consumer
	return f, err
}

// checkHoldingProcesses reports processes before 0.3 that have joined a subscription with HoldOnFailure.
var checkHoldingProcesses = check{"subscription.hold", func(ctx context.Context, e *examination) (findings []Finding, err error) {
	processes, err := upkeep.Processes(ctx, e.m)
	if err != nil {
		return nil, err
	}
	var durables []mesh.Durable
	for _, p := range processes {
		if p.CanHold {
			continue
		}
		if durables == nil {
			if durables, err = e.m.Durables(ctx); err != nil {
				return nil, err
			}
		}
		for _, d := range durables {
			if d.HoldOnFailure && p.Subscription(d.Subscription) != nil {
				off := fmt.Sprintf("jetmesh subs set %s --hold-on-failure=false", d.Subscription)
				f := ok("process %s has a jetmesh from before 0.3 and ignores HoldOnFailure: events can overtake an exhausted one", p.Instance).
					level(Error, "upgrade or stop the process; to do without the option, stop it and run `%s`", off).fact("instance", p.Instance)
				f.Subject = d.Subscription
				findings = append(findings, f)
			}
		}
	}
	return findings, nil
}}
