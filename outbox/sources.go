package outbox

import (
	"context"
	"fmt"
	"slices"

	"jetmesh/outbox/internal/store"
)

// Sources are the ids that name an outbox in messages.
type Sources struct {
	Source string   // under which its relay publishes; "" until one has worked in this database
	Former []string // under which it has published before; outcomes, records and dead letters under them are its own
	// Original are the ids of the outbox that this one is a copy of, the latest one last. They become its own by [Operator.Adopt].
	// None: it is no copy, or no relay had ever worked on the original.
	Original []string
}

// Owns reports whether an id is the present one or a former one.
func (s Sources) Owns(source string) bool {
	return source != "" && source == s.Source || slices.Contains(s.Former, source)
}

// Sources reads them from table meta, and needs the right to select from it.
func (s Schema) Sources(ctx context.Context, db Querier) (Sources, error) {
	if err := s.Check(); err != nil {
		return Sources{}, err
	}
	m, err := s.identity(ctx, db)
	if err != nil {
		return Sources{}, err
	}
	return m.sources(), nil
}

// An identity is the outbox's ids and location, as recorded in table meta.
type identity struct {
	source           string
	former, original []string
	home             string // where it has been
	copied           bool   // this is another place
	epoch            int64  // of the latest lease
}

func (s Schema) identity(ctx context.Context, db Querier) (m identity, err error) {
	err = store.QueryOne(ctx, withOwnSettings(db), s.SQL(`
		select source_id::text, former_sources::text[], original_sources::text[], home, home <> {{schema}}.home(), lease_epoch from {{schema}}.meta`),
		nil, &m.source, &m.former, &m.original, &m.home, &m.copied, &m.epoch)
	if err != nil {
		return identity{}, fmt.Errorf("outbox: read table meta: %w", err)
	}
	return m, nil
}

func (m identity) sources() Sources {
	switch {
	case !m.copied:
		return Sources{Source: m.source, Former: m.former, Original: m.original}
	case m.epoch > 0:
		return Sources{Original: append(slices.Clone(m.former), m.source)}
	default:
		return Sources{}
	}
}
