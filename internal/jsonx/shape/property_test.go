package shape_test

import (
	"bytes"
	"encoding/json"
	"flag"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/santhosh-tekuri/jsonschema/v6"

	"jetmesh/internal/jsonx/jsonfields"
	"jetmesh/internal/jsonx/shape"
)

var seeds = flag.Uint64("seeds", 1000, "pairs of types in the property test")

// Each seed makes a writer's type, and a reader's type that differs a little. The judge is encoding/json.
func TestVerdictAgreesWithDecoding(t *testing.T) {
	t.Parallel()
	verdicts := map[shape.Verdict]uint64{}
	for seed := range *seeds {
		rng := rand.New(rand.NewPCG(seed, 0))
		plan := randomStruct(rng, 2)
		wType, rType := plan.build(), plan.mutated(rng).build()
		w := shape.Writer{Shape: shape.OfWriter(wType)}
		r := shape.Reader{Shape: shape.OfReader(rType), RefuseUnknown: rng.IntN(4) == 0}
		fail := func(format string, args ...any) {
			t.Helper()
			t.Fatalf("seed %d\nwriter %v\nreader %v\nRefuseUnknown %t\n"+format,
				append([]any{seed, wType, rType, r.RefuseUnknown}, args...)...)
		}
		var schema *jsonschema.Schema
		if seed%10 == 0 { // compiling is slow
			schema = compile(t, w.Shape.JSON(), "")
		}

		var evidence []byte
		for _, s := range samples() {
			payload := s.encode(t, wType)
			decoded, ok := decode(payload, rType, r)
			if !ok || s.depth == full && !covers(parse(t, marshal(t, decoded)), parse(t, s.encode(t, rType))) {
				evidence = payload
			}
			tried := shape.Try(r, payload)
			// With ",string", encoding/json stores any text that begins with a digit in a json.Number. Try is stricter.
			unjudged := hasKind(tried, shape.Opaque, shape.Altered) || ok && strings.Contains(reasons(tried), "(number in a string)")
			if refuses := hasKind(tried, shape.Mismatch, shape.Lacking, shape.Refused); refuses == ok && !unjudged {
				fail("%s decodes: %t, but Try found %v", payload, ok, tried)
			}
			if schema != nil {
				if err := schema.Validate(parse(t, payload)); err != nil {
					fail("%s does not fit its own schema: %v", payload, err)
				}
			}
		}

		result := shape.Compare(w, r)
		verdicts[result.Verdict()]++
		if result.Verdict() == shape.Safe && evidence != nil {
			fail("safe, but %s is refused or leaves a field empty", evidence)
		}
		// An altered value decodes, so the judge cannot see it.
		if result.Verdict() == shape.Breaks && evidence == nil && !hasKind(result, shape.Altered) {
			fail("every payload is read, but Compare found %v", result)
		}
	}
	t.Log(verdicts)
	if verdicts[shape.Safe] < *seeds/5 || verdicts[shape.Breaks] < *seeds/5 || verdicts[shape.CannotTell] == 0 {
		t.Errorf("verdicts %v; want a fifth safe, a fifth breaking, and some that cannot be told", verdicts)
	}
}

func hasKind(r shape.Result, kinds ...shape.Kind) bool {
	return slices.ContainsFunc(r, func(f shape.Finding) bool { return slices.Contains(kinds, f.Kind) })
}

// decode does what a handler does with mesh.Payloads.
func decode(payload []byte, t reflect.Type, r shape.Reader) (any, bool) {
	into := reflect.New(t).Interface()
	decoder := json.NewDecoder(bytes.NewReader(payload))
	if r.RefuseUnknown {
		decoder.DisallowUnknownFields()
	}
	if decoder.Decode(into) != nil {
		return nil, false
	}
	return into, jsonfields.Check(t, payload) == nil
}

// covers reports whether got has a value wherever want has one.
func covers(got, want any) bool {
	switch want := want.(type) {
	case nil:
		return true
	case []any:
		items, _ := got.([]any)
		return len(items) > 0 && covers(items[0], want[0])
	case map[string]any:
		fields, _ := got.(map[string]any)
		for key, value := range want {
			field := fields[key]
			if key != "-" && strings.ContainsAny(key[:1], "#-0123456789") { // a map's only key
				for _, field = range fields {
				}
			}
			if !covers(field, value) {
				return false
			}
		}
		return true
	}
	return !slices.Contains([]any{nil, false, json.Number("0"), "", "0", "false", `""`, "0001-01-01T00:00:00Z",
		"00000000-0000-0000-0000-000000000000"}, got)
}

func marshal(t *testing.T, v any) []byte {
	t.Helper()
	data, err := json.Marshal(v)
	if err != nil {
		t.Fatal(err)
	}
	return data
}

func parse(t *testing.T, data []byte) any {
	t.Helper()
	v, err := jsonschema.UnmarshalJSON(bytes.NewReader(data))
	if err != nil {
		t.Fatal(err)
	}
	return v
}

// compile checks a schema against the specification, with a validator that knows nothing of this package.
func compile(t *testing.T, document []byte, pointer string) *jsonschema.Schema {
	t.Helper()
	c := jsonschema.NewCompiler()
	if err := c.AddResource("urn:shape", parse(t, document)); err != nil {
		t.Fatal(err)
	}
	schema, err := c.Compile("urn:shape" + pointer)
	if err != nil {
		t.Fatalf("%s: %v", document, err)
	}
	return schema
}
