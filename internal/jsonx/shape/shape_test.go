package shape_test

import (
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"jetmesh/internal/jsonx/shape"
)

type (
	line struct {
		SKU string `json:"sku"`
	}
	order struct {
		Cents  int64            `json:"cents"`
		At     time.Time        `json:"at,omitzero"`
		Lines  []line           `json:"lines,omitempty"`
		Prices map[string]uint8 `json:"prices,omitempty"`
	}
	one[T any]   struct{ V T }
	hidden       struct{ V int }
	loop         *loop
	twice[T any] struct{ A, B T }
)

func writer[T any]() shape.Writer { return shape.Writer{Shape: shape.OfWriter(reflect.TypeFor[T]())} }
func reader[T any]() shape.Reader { return shape.Reader{Shape: shape.OfReader(reflect.TypeFor[T]())} }

func reasons(r shape.Result) string {
	text := string(r.Verdict())
	for _, f := range r {
		text += ": " + f.Reason
	}
	return text
}

// Files in git and NATS hold these schemas and hashes. A change makes every service's file out of date.
func TestSchemaAndHashAreStable(t *testing.T) {
	s := writer[order]().Shape
	const want = `{"type":"object","properties":{"at":{"type":"string","format":"date-time"},` +
		`"cents":{"type":"integer","format":"int64"},` +
		`"lines":{"type":"array","items":{"type":"object","properties":{"sku":{"type":"string"}},"required":["sku"]}},` +
		`"prices":{"type":"object","additionalProperties":{"type":"integer","format":"uint8"}}},"required":["cents"]}`
	if got := string(s.JSON()); got != want || s.Hash() != "ff0d7beb5cbb771fcb54f5a5787356c2" {
		t.Errorf("got %s with hash %s\nwant %s", got, s.Hash(), want)
	}
	type renamedTree struct {
		Children []renamedTree `json:"kids"`
		N        int32         `json:"value"`
	}
	if got, want := writer[renamedTree]().Shape, writer[tree]().Shape; got.Hash() != want.Hash() {
		t.Errorf("Go's names and order changed the schema to %s, want %s", got.JSON(), want.JSON())
	}
	for _, s := range []shape.Shape{s, reader[*wideTree]().Shape, {}} {
		var back shape.Shape
		if err := json.Unmarshal(s.JSON(), &back); err != nil || back.Hash() != s.Hash() || back.IsZero() != s.IsZero() {
			t.Errorf("%s was read as %s: %v", s.JSON(), back.JSON(), err)
		}
	}
}

func TestRecursiveSchemaMovesIntoADocument(t *testing.T) {
	schema := compile(t, fmt.Appendf(nil, `{"$defs":{"x":%s}}`, writer[tree]().Shape.JSONAt("#/$defs/x")), "#/$defs/x")
	if schema.Validate(parse(t, []byte(`{"value":1,"kids":[{"value":"x","kids":null}]}`))) == nil {
		t.Error("a string passed as the value of a child")
	}
}

func TestFieldsAndTheirReaders(t *testing.T) {
	want := []shape.Field{
		{Path: "at", Type: "date-time string", Optional: true}, {Path: "cents", Type: "integer"},
		{Path: "lines", Type: "array of object", Optional: true}, {Path: "lines[].sku", Type: "string"},
		{Path: "prices", Type: "map of integer", Optional: true},
	}
	if diff := cmp.Diff(want, writer[order]().Shape.Fields()); diff != "" {
		t.Error(diff)
	}
	if got := writer[tree]().Shape.Fields(); len(got) != 2 {
		t.Errorf("a tree has the fields %v, want kids and value", got)
	}
	if diff := cmp.Diff([]string{"lines", "lines[].sku"}, reader[struct{ LINES []line }]().Uses(writer[order]())); diff != "" {
		t.Error(diff)
	}
}

func TestReasonsNameTheField(t *testing.T) {
	strict := reader[struct{ Cents, At, Lines json.RawMessage }]()
	strict.RefuseUnknown = true
	for want, got := range map[string]shape.Result{
		"safe": shape.Compare(writer[order](), reader[struct{ Cents float64 }]()),
		`breaks: reads "Lines[].Name" (string), which is not written`: shape.Compare(
			writer[struct{ Lines []line }](), reader[struct{ Lines []struct{ Name string } }]()),
		`breaks: reads "V" (int32), which is written as int64`:          shape.Compare(writer[one[int]](), reader[one[int32]]()),
		`breaks: reads "V" (string), which is written as base64 string`: shape.Compare(writer[one[[]byte]](), reader[one[*string]]()),
		`breaks: reads "V" as exactly 2 items`:                          shape.Compare(writer[one[[]int]](), reader[one[[2]int]]()),
		`breaks: reads "Id" from several fields`:                        shape.Compare(writer[struct{ ID, Id int }](), reader[struct{ Id int }]()),
		`breaks: requires a value for "V", which may be null`:           shape.Compare(writer[one[*line]](), reader[one[line]]()),
		`refuses unknown fields, and does not know "prices"`:            shape.Compare(writer[order](), strict),
		`breaks: reads "cents" (integer), which would no longer be written`: shape.CompareChange(
			writer[order](), writer[struct{ Amount int }](), reader[struct {
				Cents  int `json:"cents"`
				Coupon int // never written, so this change does not break it
			}]()),
	} {
		if text := reasons(got); !strings.Contains(text, want) || want == "safe" && len(got) > 0 {
			t.Errorf("got %s, want %s", text, want)
		}
	}
}

func TestCodeThatDecidesTheFormIsNeverSafe(t *testing.T) {
	with := func(unknown string) shape.Reader { return shape.Reader{Shape: reader[order]().Shape, Unknown: unknown} }
	type huge = twice[twice[twice[twice[twice[twice[twice[twice[twice[twice[twice[twice[twice[int]]]]]]]]]]]]]
	results := map[string]shape.Result{
		"a marshaler":          shape.Compare(writer[one[json.RawMessage]](), reader[one[int]]()),
		"a promoted marshaler": shape.Compare(writer[struct{ time.Time }](), reader[string]()),
		"a text marshaler":     shape.Compare(writer[one[level]](), reader[one[level]]()),
		"keys as text":         shape.Compare(writer[map[level]int](), reader[map[string]int]()),
		"any":                  shape.Compare(writer[order](), reader[any]()),
		"a map reader":         shape.Compare(writer[line](), reader[map[string]string]()),
		"a map writer":         shape.Compare(writer[map[string]string](), reader[line]()),
		"an unexported embed":  shape.Compare(writer[one[int]](), reader[struct{ *hidden }]()),
		"a channel":            shape.Compare(writer[one[chan int]](), reader[one[int]]()),
		"a pointer to itself":  shape.Compare(writer[loop](), reader[loop]()),
		"a huge type":          shape.Compare(writer[huge](), reader[huge]()),
		"Upcast":               shape.Compare(writer[order](), with(shape.Upcast)),
		"Upcast on a payload":  shape.Try(with(shape.Upcast), []byte(`{"cents":1}`)),
		"an unchanged codec":   shape.CompareChange(writer[order](), writer[order](), with(shape.Codec)),
		"no reader":            shape.Compare(writer[order](), shape.Reader{}),
		"no writer":            shape.Compare(shape.Writer{}, reader[order]()),
	}
	for _, damaged := range []string{`{"$ref":"#/$defs/gone"}`, `{"type":"array"}`, `{"anyOf":[null]}`, `{"type":["string","integer"]}`,
		`{"type":"object","properties":{"a":null}}`, `{"$ref":"#/$defs/a","$defs":{"a":{"$ref":"#/$defs/a"}}}`} {
		var s shape.Shape
		if err := json.Unmarshal([]byte(damaged), &s); err != nil {
			t.Fatal(err)
		}
		s.Fields()
		results[damaged] = shape.Compare(shape.Writer{Shape: s}, shape.Reader{Shape: s})
	}
	for name, got := range results {
		if got.Verdict() != shape.CannotTell {
			t.Errorf("%s: got %s, want cannot_tell", name, reasons(got))
		}
	}
}

func TestTryHidesUnknownKeysThatLookLikeData(t *testing.T) {
	r := reader[one[struct{}]]()
	r.RefuseUnknown = true
	const want = `breaks: refuses unknown fields, and does not know "V.*": refuses unknown fields, and does not know "V.line2"`
	if got := reasons(shape.Try(r, []byte(`{"V":{"4111111111111111":1,"ada@example.com":1,"cus_9s6XKz":1,"line2":1}}`))); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestTryNamesFieldsAndNoValues(t *testing.T) {
	for payload, want := range map[string]string{
		`{"CENTS":1,"more":"secret"}`:         "safe",
		`{"amount":1}`:                        `breaks: reads "cents" (integer), which the payload lacks`,
		`null`:                                `breaks: reads "cents" (integer), which the payload lacks`,
		`{"cents":"secret"}`:                  `breaks: reads "cents" (integer), which is stored as string`,
		`{"cents":1,"at":"secret"}`:           `breaks: reads "at" (date-time string), which holds a string of another form`,
		`{"cents":1,"prices":{"secret":256}}`: `breaks: reads "prices.*" (integer), which holds a number that does not fit uint8`,
		`{"cents":1,"lines":[{},{}]}`:         `breaks: reads "lines[].sku" (string), which the payload lacks`,
		`{"cents":1} secret`:                  "breaks: reads JSON, but the payload is not JSON",
	} {
		if got := reasons(shape.Try(reader[order](), []byte(payload))); got != want {
			t.Errorf("%s: got %s, want %s", payload, got, want)
		}
	}
}
