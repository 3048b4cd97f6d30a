package backup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"jetmesh/internal/natsx/streamread"
)

// DB is a [pgx.Conn] or a pool.
type DB interface {
	Exec(ctx context.Context, sql string, args ...any) (pgconn.CommandTag, error)
	Query(ctx context.Context, sql string, args ...any) (pgx.Rows, error)
}

// A row is the copy of one document.
type row struct {
	bucket, key string
	document    []byte
	sealed      []byte
	sealedBy    *string // fingerprint of the encryption key; nil if the document has no secret; "" if no key was set
	streamID    int64
	revision    uint64
	savedAt     time.Time // when NATS stored that revision, or in some rows when it was copied
	revoked     bool      // the document is a revoked token
}

// tombstonePrefix, followed by a document's key, is the key of the row that records its deletion. It matches no kind's
// prefix, so the row is not taken for a copy.
const tombstonePrefix = "deleted."

// laterThan reports whether the row records a later change than a message of its key. The revision alone cannot tell,
// because a stream that was rolled back uses revisions again. A nil row is not later.
func (r *row) laterThan(m *streamread.Message) bool {
	return r != nil && (r.revision == 0 || r.revision > m.Seq) && r.savedAt.After(m.Time)
}

// errDatabase is wrapped by every Postgres error, to tell it from NATS errors.
var errDatabase = errors.New("backup")

// statementTimeout bounds each statement, even if the connection hangs.
const statementTimeout = 10 * time.Second

func (b *Backup) exec(ctx context.Context, statement string, args ...any) error {
	ctx, cancel := context.WithTimeout(ctx, statementTimeout)
	defer cancel()
	if _, err := b.cfg.DB.Exec(ctx, b.cfg.Schema.SQL(statement), args...); err != nil {
		return fmt.Errorf("%w: write table admin_backup: %w", errDatabase, err)
	}
	return nil
}

// rows returns the metadata of a kind's rows whose keys have a prefix, by key.
func (b *Backup) rows(ctx context.Context, k *Kind, prefix string) (map[string]*row, error) {
	return b.query(ctx, k, `
		select bucket, key, null::json, null::bytea, sealed_by, store, revision, saved_at, document->>'revokedAt' is not null
		from {{schema}}.admin_backup where bucket = $1 and starts_with(key, $2)`, prefix)
}

// row returns one copy, or nil if there is none.
func (b *Backup) row(ctx context.Context, k *Kind, key string) (*row, error) {
	found, err := b.query(ctx, k, `
		select bucket, key, document, sealed, sealed_by, store, revision, saved_at, document->>'revokedAt' is not null
		from {{schema}}.admin_backup where bucket = $1 and key = $2`, key)
	return found[key], err
}

func (b *Backup) query(ctx context.Context, k *Kind, query, arg string) (map[string]*row, error) {
	ctx, cancel := context.WithTimeout(ctx, statementTimeout)
	defer cancel()
	found, err := b.cfg.DB.Query(ctx, b.cfg.Schema.SQL(query), k.documents(b.cfg.Mesh).Bucket, arg)
	if err != nil {
		return nil, fmt.Errorf("%w: read table admin_backup: %w", errDatabase, err)
	}
	byKey := map[string]*row{}
	r := new(row)
	_, err = pgx.ForEachRow(found, []any{&r.bucket, &r.key, &r.document, &r.sealed, &r.sealedBy, &r.streamID, &r.revision, &r.savedAt, &r.revoked}, func() error {
		one := *r
		byKey[r.key] = &one
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("%w: read table admin_backup: %w", errDatabase, err)
	}
	return byKey, nil
}

// newRow builds the row for a document, encrypting it if it holds secrets.
func (b *Backup) newRow(k *Kind, key string, data []byte, store int64, revision uint64, at time.Time) (*row, error) {
	r := &row{bucket: k.documents(b.cfg.Mesh).Bucket, key: key, document: data, streamID: store, revision: revision, savedAt: at}
	_, without, err := k.strip(data)
	if err != nil {
		return nil, fmt.Errorf("backup: the value of %s in bucket %s is not a valid %s", key, r.bucket, k) // do not wrap err: it may quote a secret
	}
	if without == nil {
		return r, nil
	}
	if r.document, err = json.Marshal(without); err != nil {
		return nil, fmt.Errorf("backup: encode %s %s: %w", k, k.id(key), err)
	}
	r.sealedBy = new("")
	if b.key != nil {
		r.sealed = b.key.seal(r.bucket, key, data)
		r.sealedBy = &b.key.fingerprint
	}
	return r, nil
}

// upsert writes a copy unless a newer one is stored. It never undoes a token's revocation.
func (b *Backup) upsert(ctx context.Context, r *row) error {
	return b.exec(ctx, `
		insert into {{schema}}.admin_backup as b (bucket, key, document, sealed, sealed_by, store, revision, saved_at) values ($1, $2, $3, $4, $5, $6, $7, $8)
		on conflict (bucket, key) do update
		set document = excluded.document, sealed = excluded.sealed, sealed_by = excluded.sealed_by, store = excluded.store, revision = excluded.revision, saved_at = excluded.saved_at
		where (b.document->>'revokedAt' is null or excluded.document->>'revokedAt' is not null)
			and (b.store <> excluded.store or b.revision < excluded.revision or b.saved_at < excluded.saved_at
				or b.revision = excluded.revision and excluded.sealed is not null)`,
		r.bucket, r.key, string(r.document), r.sealed, r.sealedBy, r.streamID, int64(r.revision), r.savedAt)
}

// A deletion says that a key was deleted, at the latest at this revision and time.
type deletion struct {
	key      string
	revision uint64
	at       time.Time
}

// deleteCopy replaces a key's copy with a tombstone.
func (b *Backup) deleteCopy(ctx context.Context, k *Kind, store int64, d deletion) error {
	bucket := k.documents(b.cfg.Mesh).Bucket
	err := b.upsert(ctx, &row{bucket: bucket, key: tombstonePrefix + d.key, document: []byte("{}"), streamID: store, revision: d.revision, savedAt: d.at})
	if err != nil {
		return err
	}
	return b.exec(ctx, `delete from {{schema}}.admin_backup where bucket = $1 and key = $2`, bucket, d.key)
}

// resetRevisions handles a stream that was rolled back to an earlier state. It zeroes the revision of every later copy,
// so that the document counts as lost, not deleted, when the stream reuses that revision.
func (b *Backup) resetRevisions(ctx context.Context, k *Kind, store int64, last uint64) error {
	return b.exec(ctx, `update {{schema}}.admin_backup set revision = 0 where bucket = $1 and store = $2 and revision > $3`, k.documents(b.cfg.Mesh).Bucket, store, int64(last))
}

// recordRevision updates a copy with the stream and revision of the restored document.
func (b *Backup) recordRevision(ctx context.Context, r *row, store int64, revision uint64) error {
	return b.exec(ctx, `update {{schema}}.admin_backup set store = $3, revision = $4 where bucket = $1 and key = $2`, r.bucket, r.key, store, int64(revision))
}
