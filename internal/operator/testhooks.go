package operator

import (
	"io/fs"

	"jetmesh/internal/outbox/schema"
)

// These functions are for the tests of package outbox.

// StateQueries are the statements of Failed and WaitingConsumers; each takes a bound.
func StateQueries() []string {
	return []string{DefaultSchema.SQL(failedQuery), DefaultSchema.SQL(waitingQuery)}
}

// The statements of a Backlog, with their arguments.
func BacklogStatements(s Schema, low int64) map[string][]any {
	return map[string][]any{
		s.SQL(countByTrackedStatus): {TrackedStates, maxTrackedCount},
		s.SQL(summarizeRowWindow):   {low, backlogWindow},
		s.SQL(selectHighestSeq):     nil,
	}
}

// MaxBacklogScan bounds the rows that one scan of a Backlog's statement reads.
const MaxBacklogScan = maxTrackedCount

// SetScan bounds the rows that a page looks at, and returns what puts it back.
func SetScan(first, most int) (undo func()) {
	f, m := minScanRows, maxScanRows
	minScanRows = first
	maxScanRows = most
	return func() {
		minScanRows = f
		maxScanRows = m
	}
}

// SetCountedRows bounds the rows that a count reads, and returns what puts it back.
func SetCountedRows(most int) (undo func()) {
	before := maxCountedRows
	maxCountedRows = most
	return func() { maxCountedRows = before }
}

// SetMigrations replaces the program's migrations until undo is called.
func SetMigrations(files fs.FS) (undo func()) {
	migrationFiles = files
	return func() { migrationFiles = schema.Migrations }
}
