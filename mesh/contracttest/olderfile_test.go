package contracttest_test

import (
	"os"
	"strings"
	"testing"

	"jetmesh/internal/jsonx/shape"
	"jetmesh/internal/lab/testkit/fataltest"
	"jetmesh/mesh"
	"jetmesh/mesh/contracttest"
)

// fileOf08 is what release 0.8 wrote for a handler of pointed: it lists the pointer as required.
const fileOf08 = `{"version":1,"service":"shop","writers":[],"readers":[{"type":"order.placed","consumer":"loyalty","subscription":"loyalty",
"requireFields":true,"from":"written","schema":{"type":"object","properties":{"cents":{"type":"integer","format":"int64"},
"id":{"type":"string"},"note":{"type":["string","null"]}},"required":["cents","id","note"]}}]}`

func TestFileOfRelease08IsRead(t *testing.T) {
	now := reads[pointed](mesh.Payloads{})
	path, catch := commit(t, now), &fataltest.T{TB: t}
	want := string(content(t, path))
	if err := os.WriteFile(path, []byte(fileOf08), 0o644); err != nil {
		t.Fatal(err)
	}
	catch.Fails(`"Tip"`, func() {
		contracttest.Check(catch, path, reads[struct {
			pointed
			Tip int
		}](mesh.Payloads{}))
	})
	contracttest.Check(t, path, now)
	if got := string(content(t, path)); got != want || strings.Contains(got, "requireFields") {
		t.Errorf("the file has\n%s\nwant\n%s", got, want)
	}

	pushed, err := shape.ParseFile([]byte(fileOf08))
	if err != nil {
		t.Fatal(err)
	}
	if found := shape.Try(pushed.Readers[0], []byte(`{"id":"1","cents":1}`)); len(found) > 0 {
		t.Errorf("its reader requires the pointer: %v", found)
	}
}
