// Package backup copies to Postgres the configuration that only NATS holds: admin API tokens, notification rules, and
// webhook endpoints with their secrets. If NATS loses its storage, they are restored from the copies.
//
//	admin API, token commands ─▶ NATS bucket ─▶ [Backup.Run] ─▶ table admin_backup ─▶ [Backup.Restore] ─▶ NATS bucket
//	              └──────────── [Backup.Save] ────────────────────────▲
//
// NATS remains the source of truth. Each copy records the stream and the revision that it was taken from. That shows
// whether a document missing from NATS was deleted (the stream is the same) or lost (the stream was recreated or rolled
// back). A deleted document leaves a tombstone in place of its copy.
//
// There are two exceptions. If NATS was rolled back, a copy or tombstone that is later than the document wins. And token
// revocations are written to Postgres first, so a token that is revoked there is also revoked in NATS.
//
// Admin servers restore webhook endpoints without an operator. Each outbox has its own copies, which may be old. So a new
// store gets a notice of each removal, and a later version of a restored document wins.
//
// Operators' pauses of subscribers are copied too, but have their own methods, such as [Backup.RestorePauses]. They must
// come back before the other streams do.
//
// A document that holds secrets is encrypted as a whole with AES-256-GCM. Only the fields that the admin API shows are
// also stored in clear text.
package backup
