//go:build full

package outbox

import (
	"context"
	"io/fs"
	"testing"
	"testing/fstest"

	"jetmesh/mesh"
)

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

// TraceAllocations is what writing an event costs in memory for its trace, if it has a trace id.
func TraceAllocations(ctx context.Context, runs int) float64 {
	in, e := new(writeInput), &mesh.Event{TraceID: "request-7"}
	return testing.AllocsPerRun(runs, func() { in.trace(ctx, nil, e) })
}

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

// AddMigrations has this package know further migrations, by the paths of their files, until undo is called: it is the program of
// a later release. A test that calls it runs beside no other.
func AddMigrations(t *testing.T, files map[string]string) (undo func()) {
	all := fstest.MapFS{}
	for path, text := range files {
		all[path] = &fstest.MapFile{Data: []byte(text)}
	}
	released, err := fs.Glob(embedded, "migrations/*")
	if err != nil {
		t.Fatal(err)
	}
	for _, path := range released {
		text, err := embedded.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		all[path] = &fstest.MapFile{Data: text}
	}
	migrationFiles = all
	undo = func() { migrationFiles = embedded }
	t.Cleanup(undo)
	return undo
}

const AwakeFor = awakeFor

// SetCountedRows bounds the rows that a count reads, and returns what puts it back.
func SetCountedRows(most int) (undo func()) {
	before := maxCountedRows
	maxCountedRows = most
	return func() { maxCountedRows = before }
}
