package doctor

import (
	"context"
	"slices"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/operator"
	"jetmesh/internal/text/quantity"
)

// maxHeldAggregates bounds the aggregates that checkHeldEvents counts.
const maxHeldAggregates = 1000

// checkHeldEvents reports events that wait behind an exhausted one.
var checkHeldEvents = check{"outbox.held", func(ctx context.Context, e *examination) (findings []Finding, err error) {
	var held []operator.HeldAggregate
	err = e.read(ctx, func(tx pgx.Tx) error {
		held, err = operator.Schema(e.Schema).HeldAggregates(ctx, tx, maxHeldAggregates)
		return err
	})
	atLeast := ""
	if len(held) == maxHeldAggregates {
		atLeast = "at least "
	}
	// Ignore aggregates that are about to be released, or whose head needs no operator.
	held = slices.DeleteFunc(held, func(h operator.HeldAggregate) bool { return h.Head == "" || h.HeadInProgress })
	for len(held) > 0 {
		first, aggregates, events := held[0], 0, int64(0)
		held = slices.DeleteFunc(held, func(h operator.HeldAggregate) bool {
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
