package operator

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/tuning"
	"jetmesh/internal/natsx/natsconn"
	"jetmesh/internal/outbox/migration"
	"jetmesh/internal/outbox/relay"
	"jetmesh/internal/outbox/store"
	"jetmesh/internal/pg/anydriver"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/internal/retry"
	"jetmesh/mesh"
)

// ErrMetaEmpty is returned, joined with a [*SchemaError], when the only row of table meta was deleted. See
// [Schema.RestoreMeta].
var ErrMetaEmpty = errors.New("no event can be written or relayed until table meta is restored")

func (s Schema) metaEmpty(remedy string) error {
	return fmt.Errorf("%w; %w", &store.SchemaError{Reason: fmt.Sprintf("table %s.meta is empty: %s", string(s), remedy)}, ErrMetaEmpty)
}

// checkMeta returns [ErrMetaEmpty] if table meta is empty.
func (s Schema) checkMeta(ctx context.Context, conn *pgx.Conn) error {
	var empty bool
	look := func(pgx.Tx) (err error) {
		empty, err = s.isMetaEmpty(ctx, migration.Unprepared(conn))
		return err
	}
	var err error
	if conn.PgConn().TxStatus() == 'I' {
		err = pgx.BeginTxFunc(ctx, conn, readcommitted.ReadOnly, look)
	} else { // the caller's transaction must stay open
		err = look(nil)
	}
	if err == nil && empty {
		return s.metaEmpty("run `jetmesh migrate up`")
	}
	return err
}

// isMetaEmpty reports false if the user may not read table meta, because validation must not need that privilege.
func (s Schema) isMetaEmpty(ctx context.Context, conn anydriver.Querier) (empty bool, err error) {
	var may bool
	err = anydriver.QueryRow(ctx, conn, s.SQL(`select has_table_privilege('{{schema}}.meta', 'select')`), nil, &may)
	if err == nil && may {
		err = anydriver.QueryRow(ctx, conn, s.SQL(`select not exists (select from {{schema}}.meta)`), nil, &empty)
	}
	if err != nil {
		return false, fmt.Errorf("outbox: read table meta: %w", err)
	}
	return empty, nil
}

// repairMeta restores an empty table meta if the outbox has no events. An outbox with events needs its former source
// id, which the operator must supply.
func (s Schema) repairMeta(ctx context.Context, conn anydriver.Conn) error {
	if empty, err := s.isMetaEmpty(ctx, conn); !empty {
		return err
	}
	var events bool
	if err := anydriver.QueryRow(ctx, conn, s.SQL(`select exists (select from {{schema}}.outbox)`), nil, &events); err != nil {
		return fmt.Errorf("outbox: look for events: %w", err)
	}
	if events {
		return s.metaEmpty("run `jetmesh migrate up --source ID` with the source of the log line \"relay works\", or with --source new if that is lost")
	}
	return s.restoreMeta(ctx, conn, "")
}

// restoreMeta inserts the row of table meta. Its lease epoch is the time in milliseconds, which exceeds every earlier
// epoch. It sets lease_until one lease ahead, to wait out a relay that still trusts its lease.
const restoreMeta = `
insert into {{schema}}.meta (home, source_id, lease_epoch, lease_until{{column}})
values ({{schema}}.home(), coalesce(nullif($1, '')::uuid, gen_random_uuid()), extract(epoch from clock_timestamp()) * 1000, clock_timestamp() + $2 * interval '1 ms'{{value}})
on conflict do nothing`

// selectFirstUnownedSeqs computes meta.unowned_from: each consumer's first event that only taps have received. Without
// it, a new owner never gets those events. It reads the whole outbox.
const selectFirstUnownedSeqs = `(select coalesce(jsonb_object_agg(consumer, seq), '{}') from (
	select o.consumer, min(o.seq) as seq from {{schema}}.outbox o where ` + store.AwaitsOwner + ` and not exists (select from {{schema}}.meta) group by o.consumer) firsts)`

// RestoreMeta restores the row of table meta, and changes nothing if the row exists. source is the outbox's former
// source id; see [Schema.LostSource]. With "" the outbox gets a new id, and outcomes under the former id wait for
// [Operator.Adopt].
func (s Schema) RestoreMeta(ctx context.Context, conn *pgx.Conn, source string) error {
	if err := s.Check(); err != nil {
		return err
	}
	if err := store.CheckUUID("source", source); err != nil && source != "" {
		return err
	}
	return s.restoreMeta(ctx, migration.Unprepared(conn), source)
}

func (s Schema) restoreMeta(ctx context.Context, conn anydriver.Conn, source string) error {
	var hasUnowned bool // meta is restored before the migrations, which may have yet to add unowned_from
	err := anydriver.QueryRow(ctx, conn, s.SQL(`select exists (select from pg_attribute where attrelid = '{{schema}}.meta'::regclass and attname = 'unowned_from')`), nil, &hasUnowned)
	if err == nil {
		statement := strings.NewReplacer("{{column}}", "", "{{value}}", "").Replace(restoreMeta)
		if hasUnowned {
			statement = strings.NewReplacer("{{column}}", ", unowned_from", "{{value}}", ", "+selectFirstUnownedSeqs).Replace(restoreMeta)
		}
		_, err = conn.Exec(ctx, s.SQL(statement), source, tuning.Default().Lease.Milliseconds())
	}
	if err != nil {
		return fmt.Errorf("outbox: restore table meta: %w", err)
	}
	return nil
}

// LostSource finds the outbox's source id in NATS, where each relay records its database. It returns "" unless exactly
// one id matches, no relay works under that id, and the database holds no other outbox. It needs the admin role.
func (s Schema) LostSource(ctx context.Context, conn *pgx.Conn, m *mesh.Mesh) (string, error) {
	if err := s.Check(); err != nil {
		return "", err
	}
	var home string
	var outboxes int
	err := conn.QueryRow(ctx, s.SQL(`select {{schema}}.home(), count(*) from pg_class where relname = 'outbox_attempt'`)).Scan(&home, &outboxes)
	if err != nil {
		return "", fmt.Errorf("outbox: identify the database: %w", err)
	}
	readers, err := engine.Of(m).Registry.OutcomeReaders(ctx)
	if err != nil {
		return "", err
	}
	var found []string
	for _, r := range readers {
		durable, err := m.JetStream().Consumer(ctx, m.Names.OutcomesStream(), m.Names.OutcomesDurable(r.Source))
		if err != nil {
			return "", fmt.Errorf("outbox: look up the durable of %s: %w", r.Source, err)
		}
		if recorded, ok := relay.RecordedHome(durable.CachedInfo().Config.Metadata); ok && recorded == home {
			found = append(found, r.Source)
		}
	}
	if len(found) != 1 || outboxes != 1 {
		return "", nil
	}
	if inUse, err := staysInUse(ctx, m, found[0]); inUse || err != nil {
		return "", err
	}
	return found[0], nil
}

// staysInUse reports whether a relay goes on pulling a source's outcomes. No relay works without table meta, so that
// source is another database's, whose server was made from the same image.
func staysInUse(ctx context.Context, m *mesh.Mesh, source string) (bool, error) {
	giveUp := time.Now().Add(2 * tuning.Default().Lease) // this outbox's relay has ended by then, and so has its last pull
	for range retry.NowAndEvery(ctx, 500*time.Millisecond) {
		seen, err := natsconn.Of(m.JetStream()).ObserveDurable(ctx, m.Names.OutcomesStream(), m.Names.OutcomesDurable(source))
		if err != nil || !seen.Pulled || time.Now().After(giveUp) {
			return seen.Pulled, err
		}
	}
	return false, ctx.Err()
}
