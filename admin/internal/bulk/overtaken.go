package bulk

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/jobs"
	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/flows/flowstate"
	"jetmesh/internal/operator"
	"jetmesh/internal/pg/readcommitted"
)

// orderedOwners has the names of the ordered subscriptions, by the consumers that they own. An event of such a consumer
// is overtaken once its subscription has handled a later event of the same aggregate. Replaying it may then overwrite
// newer state.
type orderedOwners map[string]string

// readOrderedOwners returns none for a job that replays no events. It leaves out flows, which expect late events. After
// a [meshtype.UnansweredError], it returns the others.
func (s *Handlers) readOrderedOwners(ctx context.Context, jobKind string) (orderedOwners, error) {
	if jobKind != string(client.ReplayEvents) && jobKind != string(client.ReplayDeadLetters) {
		return nil, nil
	}
	durables, err := engine.Of(s.Mesh).Registry.Durables(ctx)
	owners := orderedOwners{}
	for _, d := range durables {
		for _, consumer := range d.Consumers {
			if d.Kind == meshtype.KindOwner && d.Ordered && !flowstate.IsConsumer(consumer) {
				owners[consumer] = d.Subscription
			}
		}
	}
	return owners, err
}

func isUnanswered(err error) bool {
	_, is := errors.AsType[*meshtype.UnansweredError](err)
	return is
}

// selectOvertaken returns the overtaken events among $1, each with its owner. $2 and $3 are the [orderedOwners]. It reads
// each aggregate's latest events once, since all of $1 may belong to one aggregate. "offset 0" fixes the indexes.
const selectOvertaken = `
with owners as materialized (select * from unnest($2::text[], $3::text[]) o (consumer, subscription)),
aggregates as (
	select subscription, aggregate_type, aggregate_id, array_agg(id) as ids, array_agg(place) as places
	from unnest($1::uuid[]) t (id),
		lateral (select coalesce(place, seq) as place, consumer, aggregate_type, aggregate_id from {{schema}}.outbox o where o.id = t.id offset 0) o
	join owners using (consumer) group by 1, 2, 3
)
select e.id::text, a.subscription from aggregates a, lateral (
	select max(place) as place from (
		select place from (
			select coalesce(place, seq) as place, consumer, aggregate_type, status from {{schema}}.outbox o
			where o.aggregate_id = any(array[a.aggregate_id]) order by aggregate_id desc, seq desc offset 0) o
		where o.status = 'dispatched' and o.aggregate_type = a.aggregate_type
			and o.consumer = any(array(select consumer from owners where subscription = a.subscription))
		limit 100) o) handled, unnest(a.ids, a.places) e (id, place)
where e.place < handled.place`

// findOvertaken reports for each target whether it is an overtaken event of this outbox, or its owner's dead letter.
func (s *Handlers) findOvertaken(ctx context.Context, owners orderedOwners, targets []jobs.Target) ([]bool, error) {
	overtaken := make([]bool, len(targets))
	if len(owners) == 0 {
		return overtaken, nil
	}
	var consumers, subscriptions []string
	for consumer, subscription := range owners {
		consumers = append(consumers, consumer)
		subscriptions = append(subscriptions, subscription)
	}
	ids := make([]string, len(targets))
	for i, t := range targets {
		id, _ := uuid.Parse(t.ID) // any other id has no row
		ids[i] = id.String()
	}
	query := cmp.Or(s.Operator.Schema, operator.DefaultSchema).SQL(selectOvertaken)
	rows, err := readcommitted.DB{Pool: s.Operator.DB}.Query(ctx, query, ids, consumers, subscriptions)
	if err != nil {
		return nil, fmt.Errorf("admin: look for overtaken events: %w", err)
	}
	ownerOf := map[string]string{}
	var id, owner string
	_, err = pgx.ForEachRow(rows, []any{&id, &owner}, func() error {
		ownerOf[id] = owner
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("admin: look for overtaken events: %w", err)
	}
	for i, t := range targets {
		owner, found := ownerOf[ids[i]]
		overtaken[i] = found && t.Withheld == "" && cmp.Or(t.Subscription, owner) == owner
	}
	return overtaken, nil
}

// withoutOvertaken returns the targets that are not overtaken now.
func (s *Handlers) withoutOvertaken(ctx context.Context, jobKind string, selected jobs.Selection) (jobs.Selection, error) {
	owners, err := s.readOrderedOwners(ctx, jobKind)
	if err != nil || len(owners) == 0 {
		return selected, err
	}
	var all []jobs.Target // collected first, because a selection holds a connection of the pool
	err = selected(func(t jobs.Target) error {
		all = append(all, t)
		return nil
	})
	if err != nil {
		return nil, err
	}
	kept := all[:0]
	for part := range slices.Chunk(all, examineBatch) {
		overtaken, err := s.findOvertaken(ctx, owners, part)
		if err != nil {
			return nil, err
		}
		for i, t := range part {
			if !overtaken[i] {
				kept = append(kept, t)
			}
		}
	}
	return jobs.FixedSelection(kept), nil
}
