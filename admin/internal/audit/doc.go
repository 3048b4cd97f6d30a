// Package audit writes and reads the log of operators' actions, in the stream MESH_AUDIT.
//
// An action has two entries, one before it starts and one with its outcome. Logins are buffered while NATS is down,
// and refusals of unauthenticated callers are rate limited.
//
// A [Copy] keeps the entries in Postgres too, and lists include those that NATS has lost.
package audit
