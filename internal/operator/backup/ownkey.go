package backup

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"fmt"

	"github.com/jackc/pgx/v5"

	"jetmesh/outbox"
)

const whereOwnKey = ` where bucket = 'backup' and key = 'key'`

// OwnKey returns a key for a server that was given none, and makes it at the first call. The key is stored beside the
// copies, because such a server may have no other place that outlives NATS's store. So whoever can read table
// admin_backup, or a backup of it, can decrypt the secrets.
//
// [Backup.Restore] finds this key by itself. A [Backup.Run] with another key encrypts the copies anew, and deletes it.
func OwnKey(ctx context.Context, db DB, schema outbox.Schema) (string, error) {
	secret := make([]byte, 32)
	_, _ = rand.Read(secret) // it never fails
	text := base64.StdEncoding.EncodeToString(secret)
	made, err := parseKey(text)
	if err != nil {
		return "", err
	}
	b := &Backup{cfg: Config{DB: db, Schema: schema}}
	err = b.exec(ctx, `
		insert into {{schema}}.admin_backup (bucket, key, document, sealed_by, store, revision)
		values ('backup', 'key', to_json($1::text), $2, 0, 0) on conflict do nothing`, text, made.fingerprint)
	if err != nil {
		return "", err
	}
	return b.ownKey(ctx)
}

// ownKey returns "" if [OwnKey] has made none.
func (b *Backup) ownKey(ctx context.Context) (text string, err error) {
	ctx, cancel := context.WithTimeout(ctx, statementTimeout)
	defer cancel()
	rows, err := b.cfg.DB.Query(ctx, b.cfg.Schema.SQL(`select coalesce(max(document #>> '{}'), '') from {{schema}}.admin_backup`+whereOwnKey))
	if err == nil {
		text, err = pgx.CollectOneRow(rows, pgx.RowTo[string])
	}
	if err != nil {
		return "", fmt.Errorf("%w: read table admin_backup: %w", errDatabase, err)
	}
	return text, nil
}

// keyFor returns the stored key if that has encrypted the row, and otherwise the configured one, which may be nil.
func (b *Backup) keyFor(ctx context.Context, r *row) (*key, error) {
	if b.key != nil && b.key.fingerprint == *r.sealedBy {
		return b.key, nil
	}
	text, err := b.ownKey(ctx)
	if own, _ := parseKey(text); own != nil && own.fingerprint == *r.sealedBy { // a damaged key opens nothing
		return own, nil
	}
	return b.key, err
}

// dropOwnKey deletes the stored key once the configured one has replaced it in all copies.
func (b *Backup) dropOwnKey(ctx context.Context) error {
	if b.key == nil {
		return nil
	}
	return b.exec(ctx, `delete from {{schema}}.admin_backup own`+whereOwnKey+` and sealed_by <> $1
		and not exists (select from {{schema}}.admin_backup c where c.sealed is not null and c.sealed_by = own.sealed_by)`, b.key.fingerprint)
}
