// Package migration applies and reverts an outbox's migrations. The methods of outbox.Schema are its public face, and
// document the guarantees. The SQL is in internal/outbox/schema/migrations, and files.go has the rules for a new migration.
//
// Each migration runs in a transaction of its own, under an advisory lock. So several processes may migrate at once,
// also through a pooler. Indexes that take long to build follow the last migration, under a second lock.
package migration
