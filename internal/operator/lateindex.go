package operator

import (
	"context"

	"jetmesh/internal/pg/anydriver"
	"jetmesh/internal/pg/migrationfile"
)

const (
	indexKind        = "outbox_kind"
	indexCreated     = "outbox_created"
	indexTrackedType = "outbox_tracked_type"
)

// lateIndexesSince is the schema version from which programs build all lateIndexes. A new index raises it.
const lateIndexesSince = 13

// lateIndexes returns the indexes that are built concurrently after the migrations. On a large outbox a build takes
// minutes, and inside a migration it would block writers. [Schema.List] works without them until then. Settling a successful
// event changes none of their columns, so that update stays HOT.
func (s Schema) lateIndexes() []migrationfile.Index {
	index := func(name, columns string) migrationfile.Index {
		return migrationfile.Index{Name: name, On: s.SQL("{{schema}}.outbox " + columns), Since: lateIndexesSince}
	}
	return []migrationfile.Index{
		index(indexKind, "(consumer, event_type, aggregate_type, created_at, seq)"),
		index(indexCreated, "(created_at, seq)"),
		// A partial index, which events that succeed at once never enter.
		index(indexTrackedType, "(tracked_status, event_type, seq) where tracked_status is not null"),
	}
}

// MissingIndexes names the indexes that outbox.Migrate has not built yet, or that an interrupted build left invalid. Without
// them, lists are slow or return short pages; nothing else needs them.
func (s Schema) MissingIndexes(ctx context.Context, db Querier) ([]string, error) {
	if err := s.Check(); err != nil {
		return nil, err
	}
	return s.Migrator().MissingIndexes(ctx, anydriver.PgxQuerier{DB: db})
}
