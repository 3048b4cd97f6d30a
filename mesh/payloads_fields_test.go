package mesh

import (
	"encoding/json"
	"errors"
	"net/netip"
	"strings"
	"testing"
	"time"

	"jetmesh/internal/jsonx/jsonfields"
)

type (
	pointXY struct{ X, Y int }
	hasName struct{ Name string }
	alsoHas struct{ Name string }
	chained struct {
		//lint:ignore U1000 the test needs a type that embeds itself
		*chained
		ID int
	}
	selfDecoded struct{ Unused int }
)

func (*selfDecoded) UnmarshalJSON([]byte) error { return nil }

// lacks expects decoding to name a field, or to accept the payload if the field is "".
func lacks[T any](t *testing.T, payload, field string) {
	t.Helper()
	var into T
	err := (*Payloads)(nil).decode(&Event{}, []byte(payload), &into)
	incomplete, _ := errors.AsType[*jsonfields.IncompleteError](err)
	if field == "" && err != nil || field != "" && (incomplete == nil || incomplete.Field != field) {
		t.Errorf("%s into %T: got %v, want the missing field %q", payload, into, err, field)
	}
}

func TestMissingFieldsAgreeWithDecoding(t *testing.T) {
	t.Parallel()
	// null
	lacks[pointXY](t, ` null `, "X")
	lacks[*pointXY](t, `null`, "")
	lacks[*pointXY](t, `{}`, "X")
	lacks[[]pointXY](t, `null`, "")
	lacks[any](t, `null`, "")
	lacks[struct {
		A int `json:",omitempty"`
	}](t, `null`, "")
	lacks[pointXY](t, `{"x":1,"y":null}`, "Y")
	lacks[struct{ L []int }](t, `{"l":null}`, "")
	lacks[struct {
		A int `json:",omitempty"`
	}](t, `{"a":null}`, "")
	lacks[struct{ P pointXY }](t, `{"p":null}`, "P.X")
	lacks[struct{ P *pointXY }](t, `{"p":null}`, "")
	lacks[struct{ P *pointXY }](t, `{}`, "")
	lacks[struct{ P *pointXY }](t, `{"p":{"x":1}}`, "P.Y")
	lacks[struct {
		P pointXY `json:",omitzero"`
	}](t, `{"p":null}`, "")
	lacks[[]pointXY](t, `[null]`, "[0].X")
	lacks[[]*pointXY](t, `[null]`, "")
	lacks[map[string]pointXY](t, `{"b":null,"a":null}`, "*.X")

	// names
	lacks[pointXY](t, `{"\u0058":1,"\u0079":2}`, "")
	lacks[struct{ ID, Id int }](t, `{"id":1}`, "Id")
	lacks[struct{ ID, Id int }](t, `{"Id":1,"id":2}`, "")
	lacks[struct{ hasName }](t, `{}`, "Name")
	lacks[struct {
		hasName
		alsoHas
	}](t, `{}`, "")
	lacks[struct {
		hasName `json:"inner"`
	}](t, `{"name":""}`, "inner")
	lacks[struct {
		hasName
		Name string `json:",omitempty"`
	}](t, `{}`, "")
	lacks[struct{ *hasName }](t, `{}`, "") // decoding cannot set it
	lacks[chained](t, `{"id":1}`, "")

	// embedded pointers
	type Point = pointXY
	lacks[struct{ *Point }](t, `{}`, "")
	lacks[struct{ *Point }](t, `{"x":1}`, "Y")

	// repeated keys
	lacks[struct{ P pointXY }](t, `{"p":{"x":1,"y":1},"P":{"x":1,"y":1}}`, "")
	lacks[struct{ P pointXY }](t, `{"p":{"x":1},"P":{"y":1}}`, "P.Y")
	lacks[struct{ P *pointXY }](t, `{"p":{"x":1,"y":1},"p":null,"p":{"y":1}}`, "P.X")
	lacks[map[string]pointXY](t, `{"a":{"x":1,"y":1},"a":{"y":1}}`, "*.X")

	// values
	lacks[[1]pointXY](t, `[{"x":1,"y":1},{}]`, "")
	lacks[[2]pointXY](t, `[{"x":1,"y":1}]`, "[1].X")
	lacks[struct{ N json.Number }](t, `{"n":1e999,"ignored":1e999}`, "")
	lacks[struct {
		At   time.Time
		Addr netip.Addr
		Own  selfDecoded
		Data []byte
	}](t, `{"at":null,"addr":"127.0.0.1","own":{},"data":"AA=="}`, "")
	lacks[selfDecoded](t, `null`, "")
}

func TestPayloadThatWouldBeReadAsZeroIsIncomplete(t *testing.T) {
	t.Parallel()
	type money struct{ cents int }
	_ = money{cents: 1}
	for _, c := range []struct {
		into          any
		payload, want string
	}{
		{new(int), `null`, "the payload is null"},
		{new(*int), `null`, ""},
		{new(money), `{"cents":1}`, "money has no exported field"},
		{new(struct{ Prices []money }), `{"prices":[{"cents":1}]}`, "money has no exported field"},
		{new(struct{ Price *money }), `{"price":null}`, ""},
		{new(struct{}), `{"cents":1}`, ""},
	} {
		err := (*Payloads)(nil).decode(&Event{}, []byte(c.payload), c.into)
		if c.want == "" && err != nil || c.want != "" && (!jsonfields.IsIncomplete(err) || !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%s into %T: got %v, want %q", c.payload, c.into, err, c.want)
		}
	}
}

func TestVersionHeaderIgnoresCase(t *testing.T) {
	t.Parallel()
	p := Payloads{VersionHeader: "X-Version", Upcast: func(version string, _ []byte) ([]byte, error) { return json.Marshal(version) }}
	for _, name := range []string{"X-Version", "x-version", "X-VERSION"} {
		var got string
		if err := p.decode(&Event{Headers: map[string]string{name: "2", "other": "3"}}, nil, &got); err != nil || got != "2" {
			t.Errorf("header %s: version %q, error %v", name, got, err)
		}
	}
}
