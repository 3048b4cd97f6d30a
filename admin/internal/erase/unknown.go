package erase

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"

	"jetmesh/internal/pg/anydriver"
)

// warnIfUnknown returns a warning if the search has found no trace of the aggregate, since its name may be misspelt. An
// erased aggregate is still known by its ids.
func (x *erasure) warnIfUnknown(ctx context.Context) ([]string, error) {
	if len(x.ids)+len(x.unfinished)+len(x.otherOutboxes) > 0 {
		return nil, nil
	}
	types, err := x.typesWithTheID(ctx)
	if err != nil {
		return nil, fmt.Errorf("admin: search other aggregate types: %w", err)
	}
	advice := "check the spelling of its type and id"
	if len(types) > 0 {
		advice = "events with that id have the aggregate type " + strings.Join(types[:min(len(types), 10)], " or ")
	}
	return []string{fmt.Sprintf("nothing was found of %q %q: %s", x.aggregateType, x.aggregateID, advice)}, nil
}

func (x *erasure) typesWithTheID(ctx context.Context) (types []string, err error) {
	for _, table := range []string{"outbox", "scheduled", "topic_event", "topic_scheduled"} {
		var found []string
		query := `select distinct aggregate_type from {{schema}}.` + table + ` where aggregate_type <> $1 and aggregate_id = $2`
		rows, err := x.db().Query(ctx, x.Schema.SQL(query), x.aggregateType, x.aggregateID)
		if err == nil {
			found, err = pgx.CollectRows(rows, pgx.RowTo[string])
		}
		if err != nil && anydriver.SQLState(err) != pgerrcode.InsufficientPrivilege { // the search has dealt with a missing grant
			return nil, err
		}
		types = append(types, found...)
	}
	slices.Sort(types)
	return slices.Compact(types), nil
}
