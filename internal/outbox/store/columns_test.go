package store

import (
	"maps"
	"testing"

	"jetmesh/mesh"
)

func TestSetHeaders(t *testing.T) {
	t.Parallel()
	for column, want := range map[string]map[string]string{
		`{}`:                             nil,
		`{"traceparent": "t"}`:           nil,
		`{"a": "ü"}`:                     {"a": "ü"},
		`{"": ""}`:                       {"": ""},
		`{"a": "1", "b": "2"}`:           {"a": "1", "b": "2"},
		`{"a": "1", "b": 2}`:             {"a": "1", "b": "2"},
		`{"a": ", ", "tracestate": "s"}`: {"a": ", "},
		`{"a": 1, "b": "2"}`:             {"a": "1", "b": "2"},
		`{"a": "x\ny"}`:                  {"a": "x\ny"},
		`{"a": {"b": "c"}}`:              {"a": `{"b": "c"}`},
	} {
		var e mesh.Event
		if err := SetHeaders(&e, []byte(column)); err != nil || !maps.Equal(e.Headers, want) {
			t.Errorf("%s gave the headers %q (%v), want %q", column, e.Headers, err, want)
		}
	}
}
