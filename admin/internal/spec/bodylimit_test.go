package spec

import (
	"fmt"
	"maps"
	"math"
	"os"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/santhosh-tekuri/jsonschema/v6"

	"jetmesh/admin/internal/render"
)

// wrongValues are large, and fit no field that is validated.
func wrongValues() map[string]string {
	var keys strings.Builder
	for i := range 5_000 {
		fmt.Fprintf(&keys, `"k%d":0,`, i)
	}
	return map[string]string{
		"20,000 numbers": "[" + strings.Repeat("-1,", 19_999) + "0]",
		"10,000 numbers": "[" + strings.Repeat("-1,", 9_999) + "0]",
		"10,000 objects": "[" + strings.Repeat("{},", 9_999) + "{}]",
		"5,000 keys":     "{" + keys.String() + `"k":0}`,
	}
}

// places returns a body for each place of a schema, with %s for the value there.
func places(s *jsonschema.Schema, raw []string) []string {
	for s.Ref != nil {
		s = s.Ref
	}
	all := []string{"%s"}
	within := func(before string, s *jsonschema.Schema, after string) {
		for _, place := range places(s, nil) {
			all = append(all, before+place+after)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(s.Properties)) {
		if !slices.Contains(raw, name) {
			within(`{"`+name+`":`, s.Properties[name], "}")
		}
	}
	if s.Items2020 != nil {
		within("[", s.Items2020, "]")
	}
	if s.Properties != nil {
		all = append(all, `{"unknown":%s}`)
	}
	return all
}

const maxAllocated = 256 << 10

// allocatedBy measures again if the result is high: other goroutines allocate too.
func allocatedBy(fn func()) uint64 {
	used := uint64(math.MaxUint64)
	for try := 0; try < 10 && used > maxAllocated; try++ {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		fn()
		runtime.ReadMemStats(&after)
		used = after.TotalAlloc - before.TotalAlloc
	}
	return used
}

// Not parallel: it reads the allocations of the whole process.
func TestRefusingALargeBodyTakesLittleMemory(t *testing.T) {
	document, err := os.ReadFile("../../openapi.yaml")
	if err != nil {
		t.Fatal(err)
	}
	spec, err := Load(document)
	if err != nil {
		t.Fatal(err)
	}
	values, tried := wrongValues(), map[string]bool{}
	var worst uint64
	for _, op := range spec.Operations {
		if op.Body == nil {
			continue
		}
		for _, place := range places(op.Body, op.RawFields) {
			if tried[place] {
				continue
			}
			tried[place] = true
			for name, value := range values {
				r := Request{Body: fmt.Appendf(nil, place, value), ContentType: render.MediaTypeJSON}
				used := allocatedBy(func() { op.checkBody(new(fieldErrors), r) })
				worst = max(worst, used)
				if used > maxAllocated {
					t.Fatalf("%s, %s in %s: %d bytes allocated for a body of %d", op.ID, name, place, used, len(r.Body))
				}
			}
		}
	}
	t.Logf("%d places, at most %d bytes", len(tried), worst)
}
