// Package migrationfile writes the outbox's migrations as files for goose and golang-migrate.
//
// A new schema is one migration of the tool. An upgrade has one for each version, so that each gets its own
// transaction: some lock the outbox, and the next one fills a table. Indexes are built last, outside a transaction.
//
// The files keep the records and take the lock that outbox.Migrate does. A file skips a version that is already
// applied, so both ways of migrating can be used on one database.
package migrationfile
