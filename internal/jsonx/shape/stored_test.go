package shape_test

import (
	"reflect"
	"testing"

	"jetmesh/internal/jsonx/shape"
)

func TestOnlyAnUnknownAndAMissingFieldMakeARename(t *testing.T) {
	type line struct {
		Cents int    `json:"cents"`
		Note  string `json:"note,omitempty"`
	}
	type cart struct {
		Lines []line          `json:"lines"`
		ByTag map[string]line `json:"byTag"`
	}
	s := shape.OfStored(reflect.TypeFor[cart]())
	for _, c := range []struct {
		stored  string
		blank   []string
		renamed bool
	}{
		{`{"lines":[{"price":1}],"byTag":null}`, nil, true},
		{`{"lines":null,"byTag":{"a":{"price":1}}}`, nil, true},
		{`{"lines":[{"price":0}],"byTag":null}`, nil, false},
		{`{"LINES":[{"Cents":1,"old":1}],"byTag":null}`, nil, false},
		{`{"lines":[{"cents":1,"old":1}],"byTag":null}`, []string{"lines[].note"}, false},
		{`{"lines":[{"cents":1,"old":1}],"byTag":null}`, []string{}, true},
		{`{}`, []string{}, false},
		{`null`, nil, false},
	} {
		if got := shape.DriftOf(s, []byte(c.stored)).Renamed(c.blank); (got != "") != c.renamed {
			t.Errorf("%s with the blank fields %q: got %q, want a rename: %t", c.stored, c.blank, got, c.renamed)
		}
	}
}

func TestStoredTypeMayOnlyGainOrOnlyLoseFields(t *testing.T) {
	before := shape.OfStored(reflect.TypeFor[struct{ A, B int }]())
	for after, safe := range map[reflect.Type]bool{
		reflect.TypeFor[struct{ A, B, C int }](): true,
		reflect.TypeFor[struct{ A int }]():       true,
		reflect.TypeFor[struct{ A, B string }](): false,
		reflect.TypeFor[struct {
			A int
			C int `json:",omitempty"`
		}](): false,
	} {
		if found := shape.CompareStored(before, shape.OfStored(after)); (len(found) == 0) != safe {
			t.Errorf("%s: got %v, want safe: %t", after, found, safe)
		}
	}
}
