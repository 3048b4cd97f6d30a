//go:build go1.27 && goexperiment.jsonv2

package shape

import (
	"encoding/json"
	"encoding/json/jsontext"
	"reflect"
	"testing"
	"uuid"

	"jetmesh/internal/jsonx/jsonfields"
)

// streamed is a struct in Go, and a number in JSON.
type streamed struct{ Cents int64 }

func (s streamed) MarshalJSONTo(e *jsontext.Encoder) error {
	return e.WriteToken(jsontext.Int(s.Cents))
}

func (s *streamed) UnmarshalJSONFrom(d *jsontext.Decoder) error { return d.SkipValue() }

type appended struct{ Cents int64 }

func (appended) AppendText(b []byte) ([]byte, error) { return append(b, '1'), nil }

func TestShapesFollowTheNewerEncoder(t *testing.T) {
	type (
		price  struct{ Cents int64 }
		nested struct{ Price price }
		flat   struct {
			Price price `json:",embed"`
		}
		rest struct {
			Cents int64
			Rest  map[string]int `json:",embed"`
		}
		strict struct {
			Cents int64 `json:"cents,case:strict"`
		}
	)
	for _, c := range []struct {
		writer, reader any
		want           Verdict
	}{
		{flat{}, nested{}, Breaks}, {nested{}, flat{}, Breaks}, {flat{}, price{}, Safe}, {price{}, flat{}, Safe},
		{streamed{}, price{}, CannotTell}, {price{}, streamed{}, CannotTell}, {appended{}, price{}, Breaks},
		{price{}, rest{}, CannotTell}, {price{}, strict{}, CannotTell},
		{uuid.UUID{}, uuid.UUID{}, Safe}, {uuid.UUID{}, "", Safe}, {"", uuid.UUID{}, Breaks},
	} {
		w, r := Writer{Shape: OfWriter(reflect.TypeOf(c.writer))}, Reader{Shape: OfReader(reflect.TypeOf(c.reader))}
		if found := Compare(w, r); found.Verdict() != c.want {
			t.Errorf("%T for %T: got %v, want %s", c.writer, c.reader, found, c.want)
		}
	}
	for _, v := range []any{flat{}, rest{}, struct{ Price streamed }{}} {
		payload, _ := json.Marshal(v)
		if field, err := jsonfields.Missing(reflect.TypeOf(v), payload); field != "" || err != nil {
			t.Errorf("%T: %s lacks %q, %v; want it whole", v, payload, field, err)
		}
	}
	if field, _ := jsonfields.Missing(reflect.TypeFor[flat](), []byte(`{"Price":{"Cents":1}}`)); field != "Cents" {
		t.Errorf("got %q, want Cents to be missing", field)
	}
}
