package backup

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"
)

var errNoBackup = errors.New("backup: there is no copy in Postgres")

// Document returns the copy of a document without its secrets, or nil if there is none. It serves reads while NATS is
// unreachable.
func (b *Backup) Document(ctx context.Context, k *Kind, id string) ([]byte, error) {
	if b == nil {
		return nil, errNoBackup
	}
	ctx, cancel := context.WithTimeout(ctx, saveTimeout)
	defer cancel()
	r, err := b.row(ctx, k, k.prefix+id)
	if r == nil {
		return nil, err
	}
	return r.document, nil
}

// Documents is [Backup.Document] for all documents of a kind, by id.
func (b *Backup) Documents(ctx context.Context, k *Kind) (map[string][]byte, error) {
	if b == nil {
		return nil, errNoBackup
	}
	rows, err := b.query(ctx, k, `
		select bucket, key, document, null::bytea, sealed_by, store, revision, saved_at, false
		from {{schema}}.admin_backup where bucket = $1 and starts_with(key, $2)`, k.prefix)
	documents := make(map[string][]byte, len(rows))
	for key, r := range rows {
		documents[k.id(key)] = r.document
	}
	return documents, err
}

// maxHeldAuditEntries limits the audit entries that wait in Postgres during a NATS outage.
const maxHeldAuditEntries = 10_000

// HoldAudit stores a JSON audit entry in Postgres while NATS cannot take it. The row's bucket is the name of the audit
// stream, so syncs and restores ignore it.
func (b *Backup) HoldAudit(ctx context.Context, id string, entry []byte) error {
	ctx, cancel := context.WithTimeout(ctx, saveTimeout)
	defer cancel()
	tag, err := b.cfg.DB.Exec(ctx, b.cfg.Schema.SQL(`
		insert into {{schema}}.admin_backup (bucket, key, document, store, revision)
		select $1::text, $2::text, $3::json, 0, 0 where (select count(*) from {{schema}}.admin_backup where bucket = $1) < $4`),
		b.cfg.Mesh.Names.AuditStream(), id, string(entry), maxHeldAuditEntries)
	if err != nil {
		return fmt.Errorf("backup: hold an audit entry: %w", err)
	}
	if tag.RowsAffected() == 0 {
		return fmt.Errorf("backup: %d audit entries are already waiting", maxHeldAuditEntries)
	}
	return nil
}

// ReleaseAudit passes the held entries to write, oldest first, and deletes each one once it is written. If several
// servers call it at once, an entry may be written more than once.
func (b *Backup) ReleaseAudit(ctx context.Context, write func(entry []byte) error) error {
	reading, cancel := context.WithTimeout(ctx, statementTimeout)
	defer cancel()
	stream := b.cfg.Mesh.Names.AuditStream()
	rows, err := b.cfg.DB.Query(reading, b.cfg.Schema.SQL(`select key, document::text from {{schema}}.admin_backup where bucket = $1 order by saved_at`), stream)
	var held []struct{ Key, Entry string }
	if err == nil {
		held, err = pgx.CollectRows(rows, pgx.RowToStructByPos[struct{ Key, Entry string }])
	}
	if err != nil {
		return fmt.Errorf("backup: read the held audit entries: %w", err)
	}
	for _, h := range held {
		if err := write([]byte(h.Entry)); err != nil {
			return err
		}
		if err := b.exec(ctx, `delete from {{schema}}.admin_backup where bucket = $1 and key = $2`, stream, h.Key); err != nil {
			return err
		}
	}
	return nil
}
