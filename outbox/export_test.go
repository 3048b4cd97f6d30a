//go:build full

package outbox

import (
	"context"
	"io/fs"
	"testing"
	"testing/fstest"

	"jetmesh/internal/operator"
	"jetmesh/internal/outbox/schema"
	"jetmesh/mesh"
)

// TraceAllocations is what writing an event costs in memory for its trace, if it has a trace id.
func TraceAllocations(ctx context.Context, runs int) float64 {
	in, e := new(writeInput), &mesh.Event{TraceID: "request-7"}
	return testing.AllocsPerRun(runs, func() { in.trace(ctx, nil, e) })
}

// AddMigrations has this package know further migrations, by the paths of their files, until undo is called: it is the program of
// a later release. A test that calls it runs beside no other.
func AddMigrations(t *testing.T, files map[string]string) (undo func()) {
	all := fstest.MapFS{}
	for path, text := range files {
		all[path] = &fstest.MapFile{Data: []byte(text)}
	}
	released, err := fs.Glob(schema.Migrations, "migrations/*")
	if err != nil {
		t.Fatal(err)
	}
	for _, path := range released {
		text, err := schema.Migrations.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		all[path] = &fstest.MapFile{Data: text}
	}
	undo = operator.SetMigrations(all)
	t.Cleanup(undo)
	return undo
}

const AwakeFor = awakeFor
