package typedocs

import (
	"fmt"
	"reflect"
	"testing"

	"jetmesh/internal/jsonx/shape"
)

type (
	line struct {
		SKU string `json:"sku"`
	}
	tagged struct {
		Cents int    `json:"cents"`
		Lines []line `json:"lines"`
		ID    int    `json:"id"`
	}
	untagged struct {
		Cents int
		Lines []struct{ Required bool }
		ID    string
	}
)

func twoReaders() *usage {
	var u usage
	u.addReader(reader{subscription: "loyalty", shape: shape.OfReader(reflect.TypeFor[tagged]())}, "")
	u.addReader(reader{subscription: "mail", shape: shape.OfReader(reflect.TypeFor[untagged]())}, "")
	u.addReader(reader{subscription: "counter", shape: shape.OfReader(reflect.TypeFor[struct{}]())}, "")
	u.addReader(reader{subscription: "archive"}, "has a raw handler")
	return &u
}

func TestSchemaJoinsReadersAndPromisesNoField(t *testing.T) {
	const want = `{"description":"` + partialSchema + `","properties":{"cents":{"format":"int64","type":"integer"},` +
		`"id":{"anyOf":[{"format":"int64","type":"integer"},{"type":"string"}]},"lines":{"items":{"properties":` +
		`{"Required":{"type":"boolean"},"sku":{"type":"string"}},"type":"object"},"type":["array","null"]}},"type":"object"}`
	if got := string(twoReaders().schema()); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestSchemaLeavesOutAReaderThatConvertsPayloads(t *testing.T) {
	var u usage
	u.addReader(reader{subscription: "loyalty", shape: shape.OfReader(reflect.TypeFor[tagged]())}, shape.Upcast)
	if got := u.schema(); got != nil {
		t.Errorf("got %s, want no schema", got)
	}
}

func TestWritersShapeTakesPrecedence(t *testing.T) {
	u := twoReaders()
	u.written = []shape.Shape{shape.OfWriter(reflect.TypeFor[line]())}
	const want = `{"properties":{"sku":{"type":"string"}},"required":["sku"],"type":"object"}`
	if got := string(u.schema()); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestFieldsNameTheirReaders(t *testing.T) {
	u := twoReaders()
	u.written = []shape.Shape{shape.OfWriter(reflect.TypeFor[struct{ Cents, Unread int }]())}
	u.addReader(reader{subscription: "search", shape: shape.OfReader(reflect.TypeFor[map[string]any]())}, "")
	all, got := u.fields("order.placed"), ""
	for _, f := range all.Fields {
		got += fmt.Sprintln(f.Path, f.Type, f.Written, f.Readers)
	}
	for _, r := range all.UnknownReaders {
		got += fmt.Sprintln(r.Subscription, r.Reason)
	}
	const want = `Cents integer true [loyalty mail]
id integer or string false [loyalty mail]
lines array of object false [loyalty mail]
lines[].Required boolean false [mail]
lines[].sku string false [loyalty]
Unread integer true []
archive has a raw handler
search does not decode into a struct
`
	if got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}
