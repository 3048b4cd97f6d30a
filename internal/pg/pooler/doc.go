// Package pooler detects a connection pooler such as PgBouncer, and makes pgx work through it.
//
// A pooler in transaction mode gives each transaction any of its Postgres sessions. A setting, a lock, a LISTEN or a
// named prepared statement that outlasts the transaction is then lost to its owner, and imposed on another client.
//
// Only this package connects from the Config of an application's pool or connection. One from pgxpool.New2 or
// pgx.Connect2 has no address, and makes pgx's older constructors panic. Use [Copy] and [Target].
package pooler
