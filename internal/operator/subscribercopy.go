package operator

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/flows/flowstate"
	"jetmesh/internal/outbox/store"
	"jetmesh/internal/outbox/topiclog"
	"jetmesh/mesh"
)

// copyFacts is what an outbox knows about a copy of a published event, beside its row.
type copyFacts struct {
	ID         string
	Position   int64
	LoggedAt   *time.Time
	Superseded bool // a rebuild has taken its place
}

const selectCopyFacts = `
select o.id::text, coalesce(o.log_position, 0), o.logged_at, ` + topiclog.Superseded + ` from {{schema}}.outbox o where o.id = any($1::uuid[])`

// readCopies sets the Position and LoggedAt of the rows that are copies, and returns the ids of those that a rebuild has
// superseded. Without a copy it runs no statement, so that only users of topics need grants on their tables.
func (s Schema) readCopies(ctx context.Context, db Querier, rows ...*store.Row) (superseded map[string]bool, err error) {
	byID, ids := map[string]*store.Row{}, []string{}
	for _, r := range rows {
		if r.Headers[mesh.PublishedIDHeader] != "" {
			byID[r.ID] = r
			ids = append(ids, r.ID)
		}
	}
	if len(ids) == 0 {
		return nil, nil
	}
	list, err := store.QueryAll(ctx, db, pgx.RowToStructByPos[copyFacts], s.SQL(selectCopyFacts), store.OnlyUUIDs(ids))
	if err != nil {
		return nil, fmt.Errorf("outbox: look up copies of published events: %w", store.Schema(s).ExplainMissing(err))
	}
	superseded = map[string]bool{}
	for _, c := range list {
		superseded[c.ID] = c.Superseded
		if c.LoggedAt != nil {
			byID[c.ID].Position, byID[c.ID].LoggedAt = c.Position, *c.LoggedAt
		}
	}
	return superseded, nil
}

func errSuperseded(op string, row store.Row) error {
	return &StateError{Op: op, EventID: row.ID, Status: row.Status, Reason: "a rebuild of " + row.Consumer + " has taken its place: " +
		"`jetmesh published show " + row.Headers[mesh.PublishedIDHeader] + "` names the present copy"}
}

// markSkippedCopies notes the subscribers whose copies an operator is about to skip or mark as done, because a rebuild
// would deliver those events again.
func (o checkedOperator) markSkippedCopies(ctx context.Context, todo []*targetState) error {
	if flowstate.IsClearingAway(ctx) {
		return nil
	}
	var consumers []string
	for _, r := range todo {
		skips := r.op == OpSkip || r.op == OpDispatch
		if skips && r.row.Headers[mesh.PublishedIDHeader] != "" && !slices.Contains(consumers, r.row.Consumer) {
			consumers = append(consumers, r.row.Consumer)
		}
	}
	return o.markSkipped(ctx, consumers...)
}

func (o checkedOperator) markSkipped(ctx context.Context, consumers ...string) error {
	if err := subscribers.Open(o.Mesh.JetStream(), o.Mesh.Names).MarkSkipped(ctx, consumers, o.Mesh.Now()); err != nil {
		return fmt.Errorf("outbox: note the skip for later rebuilds: %w", err)
	}
	return nil
}
