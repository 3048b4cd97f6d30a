// Package backup keeps a copy in Postgres of the configuration that only NATS holds: tokens of the admin API, notification rules,
// and webhook endpoints with their secrets. After the loss of a NATS store they are restored from the copy.
//
//	admin API, token commands ─▶ NATS bucket ─▶ [Backup.Run] ─▶ table admin_backup ─▶ [Backup.Restore] ─▶ NATS bucket
//	              └──────────── [Backup.Save] ────────────────────────▲
//
// NATS stays the truth. Each copy names the store and the revision that it was taken from. So a document that is missing tells whether it was
// deleted (its store is still there) or lost (the store is another one, or was set back). The one exception is a revoked token: the
// revocation is written to the copy first, and a token that is revoked there is revoked in NATS, too.
//
// Documents that hold secrets are encrypted whole by AES-256-GCM. Only the fields that the admin API shows are also stored in clear
// text.
package backup
