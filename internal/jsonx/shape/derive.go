package shape

import (
	"encoding/json"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"jetmesh/internal/jsonx/jsonfields"
)

// maxNodes bounds a shape. Types that repeat each other at many levels would otherwise grow it exponentially.
const maxNodes = 5000

// OfWriter returns the shape of what encoding/json writes for a type.
func OfWriter(t reflect.Type) Shape { return derive(t, deriver{writes: true}) }

// OfReader returns the shape of what a handler reads into a type. Its required fields are those of [jsonfields.Check].
func OfReader(t reflect.Type) Shape { return derive(t, deriver{checks: true}) }

// OfStored returns the shape of a type whose values a saga or a flow stores and reads back. Its required fields are those
// without omitempty or omitzero, because a nil pointer is stored too.
func OfStored(t reflect.Type) Shape { return derive(t, deriver{}) }

type deriver struct {
	writes bool
	checks bool                    // it reads payloads of other programs
	open   map[reflect.Type]bool   // the types that are being derived
	names  map[reflect.Type]string // the names of recursive types; numbered, so that renaming a Go type changes nothing
	defs   map[string]*node
	nodes  int
}

func derive(t reflect.Type, d deriver) Shape {
	d.open = map[reflect.Type]bool{}
	d.names = map[reflect.Type]string{}
	d.defs = map[string]*node{}
	root := d.node(t)
	if d.nodes > maxNodes {
		return Shape{&node{Opaque: "a type with over " + strconv.Itoa(maxNodes) + " fields"}}
	}
	if len(d.defs) > 0 {
		root.Defs = d.defs
	}
	return Shape{root}
}

func (d *deriver) node(t reflect.Type) *node {
	d.nodes++
	if d.nodes > maxNodes {
		return &node{}
	}
	if t.Name() == "" { // only a named type can contain itself
		return d.inline(t)
	}
	if d.open[t] && d.names[t] == "" {
		d.names[t] = "t" + strconv.Itoa(len(d.names)+1)
	}
	if d.names[t] == "" {
		d.open[t] = true
		n := d.inline(t)
		delete(d.open, t)
		if d.names[t] == "" {
			return n
		}
		d.defs[d.names[t]] = n
	}
	return &node{Ref: defsPrefix + d.names[t]}
}

func (d *deriver) inline(t reflect.Type) *node {
	if n := d.special(t); n != nil {
		return n
	}
	switch kind := t.Kind(); kind {
	case reflect.Bool:
		return &node{Type: types{name: boolean}}
	case reflect.String:
		return &node{Type: types{name: text}}
	case reflect.Float32:
		return &node{Type: types{name: number}, Format: "float"}
	case reflect.Float64:
		return &node{Type: types{name: number}, Format: "double"}
	case reflect.Pointer:
		return nullable(d.node(t.Elem()))
	case reflect.Slice:
		if t.Elem().Kind() == reflect.Uint8 {
			if d.special(t.Elem()) == nil {
				return &node{Type: types{text, true}, Encoding: "base64"}
			}
			break
		}
		return &node{Type: types{array, true}, Items: d.node(t.Elem())}
	case reflect.Array:
		return &node{Type: types{name: array}, Items: d.node(t.Elem()), MinItems: new(t.Len()), Length: new(t.Len())}
	case reflect.Map:
		return &node{Type: types{object, true}, Keys: d.keys(t.Key()), Values: d.node(t.Elem())}
	case reflect.Struct:
		return d.object(t)
	default:
		if format := integerFormat(kind); format != "" {
			return &node{Type: types{name: integer}, Format: format}
		}
	}
	return opaque(t)
}

// special returns the node of a type whose JSON form does not follow from its reflect.Kind, such as time.Time or a type
// with a marshaler. It returns nil for other types.
func (d *deriver) special(t reflect.Type) *node {
	own, asText := jsonfields.Unmarshals, jsonfields.UnmarshalsText
	if d.writes {
		own = jsonfields.Marshals
		asText = jsonfields.MarshalsText
	}
	switch p := reflect.PointerTo(t); {
	case t == reflect.TypeFor[time.Time]():
		return &node{Type: types{name: text}, Format: "date-time"}
	case t == reflect.TypeFor[json.Number]():
		return &node{Type: types{name: number}}
	case (t.PkgPath() == "github.com/google/uuid" || t.PkgPath() == "uuid") && t.Name() == "UUID":
		return &node{Type: types{name: text}, Format: "uuid"}
	case own(p):
		return opaque(t)
	case asText(p):
		n := opaque(t)
		// Whether encoding/json finds the method of a pointer or of an unnamed struct depends on where the value is.
		if t.Name() != "" && (!d.writes || asText(t)) {
			n.Type.name = text
		}
		return n
	}
	return nil
}

func opaque(t reflect.Type) *node {
	if t == reflect.TypeFor[json.RawMessage]() { // with GOEXPERIMENT=jsonv2 it is an alias, and has another name
		return &node{Opaque: "json.RawMessage"}
	}
	return &node{Opaque: strings.ReplaceAll(t.String(), "interface {}", "any")}
}

func nullable(n *node) *node {
	if n.Ref != "" {
		return &node{AnyOf: []*node{n, {Type: types{name: "null"}}}}
	}
	n.Type.null = n.Type.name != ""
	return n
}

// integerFormat returns the format of an integer kind, and "" for other kinds. An int counts as 64 bits, so that a
// shape is the same on every machine.
func integerFormat(kind reflect.Kind) string {
	switch {
	case kind == reflect.Int:
		return "int64"
	case kind == reflect.Uint || kind == reflect.Uintptr:
		return "uint64"
	case kind > reflect.Int && kind < reflect.Uintptr:
		return kind.String()
	}
	return ""
}

func (d *deriver) keys(t reflect.Type) *node {
	n := d.special(t)
	switch format := integerFormat(t.Kind()); {
	case n != nil && n.Opaque == "" && n.Type.name == text:
		return n
	case n == nil && t.Kind() == reflect.String:
		return nil
	case n == nil && format != "":
		return &node{Type: types{name: text}, Quoted: integer, Format: format}
	}
	return opaque(t)
}

func (d *deriver) object(t reflect.Type) *node {
	n := &node{Type: types{name: object}, Properties: map[string]*node{}}
	fields := jsonfields.Of(t)
	if slices.ContainsFunc(fields, func(f jsonfields.Field) bool { return f.OtherKeys }) {
		return opaque(t)
	}
	slices.SortFunc(fields, func(a, b jsonfields.Field) int { return strings.Compare(a.Name, b.Name) })
	for _, f := range fields {
		field := d.node(f.Type)
		optional := f.OmitEmpty || f.OmitZero || f.Unsettable
		if f.Quoted {
			quote(field)
		}
		switch kind := f.Type.Kind(); {
		case d.writes:
			neverEmpty := kind == reflect.Struct || kind == reflect.Array && f.Type.Len() > 0
			optional = f.OmitEmpty && !neverEmpty || f.OmitZero || f.Indirect
			if f.OmitEmpty || f.OmitZero {
				field = withoutNil(field, f.Type)
			}
		case f.Unsettable:
			field = &node{Opaque: "a field behind an unexported embedded pointer"}
		case d.checks:
			optional = f.Optional || f.Indirect
			n.requireWith(f.RequiredWith, f.Name)
		}
		n.Properties[f.Name] = field
		if !optional {
			n.Required = append(n.Required, f.Name)
		}
	}
	return n
}

func (n *node) requireWith(others []string, name string) {
	for _, other := range others {
		if n.Dependent == nil {
			n.Dependent = map[string][]string{}
		}
		n.Dependent[other] = append(n.Dependent[other], name)
	}
}

// quote applies the tag option ",string".
func quote(n *node) {
	if n.Opaque != "" {
		n.Type = types{}
		return
	}
	n.Quoted = n.Type.name
	n.Type.name = text
}

// withoutNil removes null from a field that is omitted when it is nil, unless it points to something that can be nil.
func withoutNil(n *node, t reflect.Type) *node {
	if t.Kind() == reflect.Pointer && slices.Contains([]reflect.Kind{reflect.Pointer, reflect.Slice, reflect.Map}, t.Elem().Kind()) {
		return n
	}
	if len(n.AnyOf) > 0 {
		return n.AnyOf[0]
	}
	n.Type.null = false
	return n
}
