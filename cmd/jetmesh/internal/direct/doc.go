// Package direct holds the commands that connect to Postgres or NATS themselves: migrate, outbox, subs, topology,
// token, erase, doctor and support. They work without an admin server, and need the servers' credentials.
//
// The subcommands of subs that call the admin API come from package remote.
package direct
