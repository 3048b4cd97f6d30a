package audit

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/rs/zerolog"

	"jetmesh/admin/client"
	"jetmesh/internal/natsx/streamread"
	"jetmesh/internal/pg/pgoutage"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/internal/retry"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// A Copy keeps the log's entries in table admin_backup. A row's bucket says whether the stream has the entry:
//
//	written here ─▶ unchecked ── the stream lacks it ─▶ lost
//	                  ▲    │
//	the stream is new │    │ the stream has it
//	or was rolled back│    ▼
//	                   stored ◀── written elsewhere
//
// Lost entries are read from the table. In the stream they would be out of order, and outlive their retention.
type Copy struct {
	m       *mesh.Mesh
	pool    *pgxpool.Pool
	schema  outbox.Schema
	log     zerolog.Logger
	failing atomic.Bool // Postgres has failed since the last sync, so requests do not wait for it

	unchecked, stored, lost, position string // the rows' buckets
}

// NewCopy returns the copy in a schema. It does not query Postgres.
func NewCopy(m *mesh.Mesh, pool *pgxpool.Pool, schema outbox.Schema, log zerolog.Logger) *Copy {
	name := m.Names.AuditStream()
	return &Copy{m: m, pool: pool, schema: schema, log: log,
		unchecked: name + ".unchecked", stored: name + ".stored", lost: name + ".lost", position: name + ".position"}
}

const (
	copyInterval     = 5 * time.Second  // how often the stream is checked for news
	purgeInterval    = 10 * time.Minute // time between syncs without news
	copyBatch        = 2000
	statementTimeout = 10 * time.Second
	requestTimeout   = time.Second // how long a request waits for the copy
)

var errDatabase = errors.New("admin: the audit log's copy in Postgres")

// timeKey sorts before the keys of all entries from that time on.
func timeKey(at time.Time) string { return fmt.Sprintf("%020d", max(at.UnixMicro(), 0)) }

// keyOf names an entry by its content, which is the same in any stream. Keys sort by time, and an action's start before
// its outcome.
func keyOf(e *client.AuditEntry, data []byte) string {
	phase := 1
	if e.Outcome == OutcomeBegun {
		phase = 0
	}
	sum := sha256.Sum256(data)
	return fmt.Sprintf("%s%d%x", timeKey(e.At), phase, sum[:8])
}

func (c *Copy) db() readcommitted.DB { return readcommitted.DB{Pool: c.pool} }

func (c *Copy) exec(ctx context.Context, statement string, args ...any) error {
	ctx, cancel := context.WithTimeout(ctx, statementTimeout)
	defer cancel()
	if _, err := c.db().Exec(ctx, c.schema.SQL(statement), args...); err != nil {
		return fmt.Errorf("%w: %w", errDatabase, err)
	}
	return nil
}

func (c *Copy) scan(ctx context.Context, statement string, args []any, dest ...any) error {
	ctx, cancel := context.WithTimeout(ctx, statementTimeout)
	defer cancel()
	if err := c.db().QueryRow(ctx, c.schema.SQL(statement), args...).Scan(dest...); err != nil {
		return fmt.Errorf("%w: %w", errDatabase, err)
	}
	return nil
}

const insertUnchecked = `
insert into {{schema}}.admin_backup (bucket, key, document, store, revision) values ($1, $2, $3::text::json, 0, 0) on conflict do nothing`

// add copies an entry that this process has just written. If it fails, the next sync makes up for that.
func (c *Copy) add(ctx context.Context, e *client.AuditEntry, data []byte) {
	if c == nil || c.failing.Load() {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), requestTimeout)
	defer cancel()
	if c.exec(ctx, insertUnchecked, c.unchecked, keyOf(e, data), string(data)) != nil {
		c.failing.Store(true)
	}
}

// Run keeps the copy up to date until ctx ends. It leaves Postgres alone while the stream does not change.
func (c *Copy) Run(ctx context.Context) error {
	var synced string
	var syncedAt time.Time
	warned := false
	for range retry.NowAndEvery(ctx, copyInterval) {
		info, err := c.streamInfo(ctx)
		if err != nil {
			continue // other components report NATS's errors
		}
		state := fmt.Sprint(info.Created, info.State.LastSeq, info.State.LastTime)
		if state == synced && !c.failing.Load() && time.Since(syncedAt) < purgeInterval {
			continue
		}
		err = c.Sync(ctx)
		failing := errors.Is(err, errDatabase) && ctx.Err() == nil
		switch {
		case err == nil:
			synced = state
			syncedAt = time.Now()
		case failing && !warned:
			pgoutage.Retry(c.log, c.pool, err).Msg("cannot copy the audit log to Postgres; retrying")
		default:
			c.log.Debug().Err(err).Msg("compare the audit log with its copy")
		}
		warned = failing
		c.failing.Store(failing)
	}
	return nil
}

func (c *Copy) streamInfo(ctx context.Context) (*jetstream.StreamInfo, error) {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	s, err := c.m.JetStream().Stream(ctx, c.m.Names.AuditStream())
	if err != nil {
		return nil, fmt.Errorf("admin: open the audit log: %w", err)
	}
	return s.CachedInfo(), nil
}

// A position names the last entry that was copied.
type position struct {
	stream, seq int64
	key         string
}

const selectPosition = `
select now(), coalesce(max(store), 0), coalesce(max(revision), 0), coalesce(max(document #>> '{}'), '')
from {{schema}}.admin_backup where bucket = $1`

// uncheck moves the rows of another stream, and those of this stream that were saved before $4.
const uncheck = `
with moved as (
	delete from {{schema}}.admin_backup where bucket = $1 and key = any(array(
		select key from {{schema}}.admin_backup where bucket = $1 and (store <> $3 or saved_at < $4) order by key limit $5))
	returning key, document, saved_at
), inserted as (
	insert into {{schema}}.admin_backup (bucket, key, document, store, revision, saved_at)
	select $2, key, document, 0, 0, saved_at from moved on conflict do nothing
)
select count(*) from moved`

// markLost settles the unchecked rows that were saved before $4.
const markLost = `
with moved as (
	delete from {{schema}}.admin_backup where bucket = $1 and key = any(array(
		select key from {{schema}}.admin_backup where bucket = $1 and saved_at < $4 order by key limit $5))
	returning key, document
), inserted as (
	insert into {{schema}}.admin_backup (bucket, key, document, store, revision)
	select $2, key, document, 0, 0 from moved m
	where not exists (select from {{schema}}.admin_backup s where s.bucket = $3 and s.key = m.key) on conflict do nothing
)
select count(*) from moved`

// purge deletes what the stream has dropped, and the lost entries that it would have dropped.
const purge = `
delete from {{schema}}.admin_backup where bucket = $1 and key < $2 and revision < $3 or bucket = $4 and key < $5`

// Sync copies the stream's new entries, notes those that it has lost, and deletes the expired ones. Any number of
// processes may call it at once, and an interrupted call keeps its progress.
func (c *Copy) Sync(ctx context.Context) error {
	var began time.Time
	var last position
	if err := c.scan(ctx, selectPosition, []any{c.position}, &began, &last.stream, &last.seq, &last.key); err != nil {
		return err
	}
	info, err := c.streamInfo(ctx) // after began, so that an intact stream has each entry that was saved by then
	if err != nil {
		return err
	}
	stream, state := info.Created.UnixNano(), info.State
	intact, err := c.holds(ctx, info, last)
	if err != nil {
		return err
	}
	if !intact {
		var rolledBack time.Time
		if last.stream == stream {
			rolledBack = began
		}
		if err := c.moveAll(ctx, uncheck, c.stored, c.unchecked, stream, rolledBack); err != nil {
			return err
		}
		last.seq = 0
	}
	for from := max(uint64(last.seq)+1, state.FirstSeq); from <= state.LastSeq; from += copyBatch {
		if err := c.store(ctx, stream, from); err != nil {
			return err
		}
	}
	if err := c.moveAll(ctx, markLost, c.unchecked, c.lost, c.stored, began); err != nil {
		return err
	}
	first, expired := c.m.Now(), time.Time{}
	if info.Config.MaxAge > 0 {
		expired = first.Add(-info.Config.MaxAge)
	}
	if state.Msgs > 0 {
		first = state.FirstTime
	}
	return c.exec(ctx, purge, c.stored, timeKey(first.Add(maxStoredEarly)), int64(state.FirstSeq), c.lost, timeKey(expired))
}

// holds reports whether the stream still continues from a position.
func (c *Copy) holds(ctx context.Context, info *jetstream.StreamInfo, last position) (bool, error) {
	seq := uint64(last.seq)
	if last.stream != info.Created.UnixNano() || seq > info.State.LastSeq {
		return false, nil
	}
	if seq < info.State.FirstSeq {
		return true, nil
	}
	b, err := c.read(ctx, seq, seq+1)
	return len(b.keys) == 0 || b.keys[0] == last.key, err
}

// moveAll repeats a statement until it has moved less than a batch.
func (c *Copy) moveAll(ctx context.Context, statement string, args ...any) error {
	for moved := copyBatch; moved == copyBatch; {
		if err := c.scan(ctx, statement, append(args, copyBatch), &moved); err != nil {
			return err
		}
	}
	return nil
}

// A batch holds entries by column.
type batch struct {
	keys, documents []string
	seqs            []int64
}

func (c *Copy) read(ctx context.Context, from, before uint64) (b batch, err error) {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	err = source(c.m).ReadLog(ctx, from, before, func(msg *streamread.Message) {
		var e client.AuditEntry
		if utf8.Valid(msg.Data) && json.Unmarshal(msg.Data, &e) == nil {
			b.keys = append(b.keys, keyOf(&e, msg.Data))
			b.documents = append(b.documents, string(msg.Data))
			b.seqs = append(b.seqs, int64(msg.Seq))
		}
	})
	if err != nil {
		return b, fmt.Errorf("admin: read the audit log: %w", err)
	}
	return b, nil
}

const insertStored = `
with found as (delete from {{schema}}.admin_backup where bucket = $2 and key = any($5::text[]))
insert into {{schema}}.admin_backup (bucket, key, document, store, revision)
select * from (
	select distinct on (key) $1::text, key, document::json, $4::bigint, seq
	from unnest($5::text[], $6::text[], $7::bigint[]) as e (key, document, seq) order by key, seq desc
) entries
union all select $3::text, '', to_json($8::text), $4::bigint, $9::bigint
on conflict (bucket, key) do update set document = excluded.document, store = excluded.store, revision = excluded.revision, saved_at = now()`

// store copies one batch, and moves the position to its end.
func (c *Copy) store(ctx context.Context, stream int64, from uint64) error {
	b, err := c.read(ctx, from, from+copyBatch)
	if err != nil || len(b.keys) == 0 {
		return err
	}
	last := len(b.keys) - 1
	return c.exec(ctx, insertStored, c.stored, c.lost, c.position, stream, b.keys, b.documents, b.seqs, b.keys[last], b.seqs[last])
}

// A lostEntry is an entry that only the copy has.
type lostEntry struct {
	Key      string
	Document string
}

const (
	selectLostBefore = `select key, document::text from {{schema}}.admin_backup where bucket = $1 and key < $2 order by key desc limit $3`
	selectLostFrom   = `select key, document::text from {{schema}}.admin_backup where bucket = $1 and key >= $2 order by key limit $3`
)

// readLost finds nothing while Postgres fails, so that the stream's entries can still be listed.
func (c *Copy) readLost(ctx context.Context, query, key string, limit int) []lostEntry {
	if c == nil || c.failing.Load() {
		return nil
	}
	reading, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	rows, err := c.db().Query(reading, c.schema.SQL(query), c.lost, key, limit)
	var found []lostEntry
	if err == nil {
		found, err = pgx.CollectRows(rows, pgx.RowToStructByPos[lostEntry])
	}
	if err != nil && ctx.Err() == nil {
		c.failing.Store(true)
	}
	return found
}
