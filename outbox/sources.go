package outbox

import (
	"context"
	"fmt"
	"slices"

	"jetmesh/outbox/internal/store"
)

// Sources are the ids that identify an outbox in messages.
type Sources struct {
	Source string   // the id under which the relay sends events; "" until a relay has run in this database
	Former []string // earlier ids; their outcomes, records and dead letters still belong to this outbox
	// Original holds the ids of the outbox that this one was copied from, the latest last. [Operator.Adopt] takes them
	// over. It is empty if this is no copy, or if no relay had ever run on the original.
	Original []string
}

// Owns reports whether source is the outbox's current id or a former one.
func (s Sources) Owns(source string) bool {
	return source != "" && source == s.Source || slices.Contains(s.Former, source)
}

// Sources reads the outbox's source ids. It needs the select privilege on table meta.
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

// An outboxIdentity is the outbox's ids and location, as recorded in table meta.
type outboxIdentity struct {
	source           string
	former, original []string
	home             string // identity of the database that the ids belong to
	copied           bool   // true if the ids belong to another database, of which this is a copy
	hadRelay         bool   // a lease does not show this: a template's copy has one before it gets its own id
}

// unadopted reports whether the outbox is a copy whose events a relay of the original may have sent.
func (m outboxIdentity) unadopted() bool { return m.copied && m.hadRelay }

func (s Schema) identity(ctx context.Context, db Querier) (m outboxIdentity, err error) {
	err = store.QueryOne(ctx, withOwnSettings(db), s.SQL(`
		select source_id::text, former_sources::text[], original_sources::text[], home, home <> {{schema}}.home(), stream_created is not null
		from {{schema}}.meta`),
		nil, &m.source, &m.former, &m.original, &m.home, &m.copied, &m.hadRelay)
	if err != nil {
		return outboxIdentity{}, fmt.Errorf("outbox: read table meta: %w", err)
	}
	return m, nil
}

func (m outboxIdentity) sources() Sources {
	switch {
	case !m.copied:
		return Sources{Source: m.source, Former: m.former, Original: m.original}
	case m.hadRelay:
		return Sources{Original: append(slices.Clone(m.former), m.source)}
	default:
		return Sources{}
	}
}
