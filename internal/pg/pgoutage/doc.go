// Package pgoutage logs an outage of a Postgres server once for the whole process, however many loops run into it.
//
// Its functions take any pool. Only a *pgxpool.Pool tells its server, so any other counts as a server of its own.
package pgoutage
