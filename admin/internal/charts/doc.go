// Package charts keeps seven days of an outbox's failures and latency in Postgres, one row a minute.
//
// Every admin server samples by itself and merges its figures into the minute's row, so none has to lead. A minute in which no
// server ran has no row, and is a gap in the charts.
package charts
