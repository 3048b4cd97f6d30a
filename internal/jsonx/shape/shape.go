package shape

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"maps"
	"slices"
	"strings"
)

// A Shape is an immutable JSON Schema. The zero value is an unknown shape.
type Shape struct{ root *node }

// A node is the part of JSON Schema that Go types need. Files and NATS store its JSON.
type node struct {
	Ref        string              `json:"$ref,omitempty"`
	AnyOf      []*node             `json:"anyOf,omitempty"` // a reference, then null
	Type       types               `json:"type,omitzero"`
	Format     string              `json:"format,omitempty"`
	Encoding   string              `json:"contentEncoding,omitempty"`
	Quoted     string              `json:"x-quoted,omitempty"`
	Opaque     string              `json:"x-opaque,omitempty"`
	Properties map[string]*node    `json:"properties,omitempty"`
	Required   []string            `json:"required,omitempty"`
	Dependent  map[string][]string `json:"dependentRequired,omitempty"`    // by a field: those that a reader then requires
	Keys       *node               `json:"propertyNames,omitempty"`        // of a map; nil for any string
	Values     *node               `json:"additionalProperties,omitempty"` // set only for a map
	Items      *node               `json:"items,omitempty"`
	MinItems   *int                `json:"minItems,omitempty"`
	Length     *int                `json:"maxItems,omitempty"` // set only for a Go array
	Defs       map[string]*node    `json:"$defs,omitempty"`
}

const (
	object  = "object"
	array   = "array"
	text    = "string"
	integer = "integer"
	number  = "number"
	boolean = "boolean"

	defsPrefix = "#/$defs/"
)

// types is the keyword "type": one name, and perhaps null.
type types struct {
	name string
	null bool
}

func (t types) MarshalJSON() ([]byte, error) {
	if t.null {
		return json.Marshal([]string{t.name, "null"})
	}
	return json.Marshal(t.name)
}

func (t *types) UnmarshalJSON(data []byte) error {
	if data[0] != '[' {
		return json.Unmarshal(data, &t.name)
	}
	var names []string
	err := json.Unmarshal(data, &names)
	t.null = slices.Contains(names, "null")
	t.name = strings.Join(slices.DeleteFunc(names, func(name string) bool { return name == "null" }), " or ")
	return err
}

// IsZero reports whether the shape is unknown.
func (s Shape) IsZero() bool { return s.root == nil }

// JSON returns the schema. It does not depend on the order of fields, or on the names of types that are not opaque.
func (s Shape) JSON() []byte {
	if s.root == nil {
		return []byte("{}")
	}
	data, _ := json.Marshal(s.root) // a node is a tree of strings and numbers
	return data
}

// JSONAt returns the schema for a place in a larger document, such as "#/components/schemas/order".
func (s Shape) JSONAt(pointer string) []byte {
	to, _ := json.Marshal(pointer)
	return bytes.ReplaceAll(s.JSON(), []byte(`"$ref":"#`), append([]byte(`"$ref":`), to[:len(to)-1]...))
}

// Hash returns 32 hex digits that identify the schema.
func (s Shape) Hash() string { return hash(s) }

func hash(v any) string {
	data, _ := json.Marshal(v) // callers pass plain data
	sum := sha256.Sum256(data)
	return hex.EncodeToString(sum[:16])
}

// MarshalJSON implements [json.Marshaler].
func (s Shape) MarshalJSON() ([]byte, error) { return s.JSON(), nil }

// UnmarshalJSON implements [json.Unmarshaler].
func (s *Shape) UnmarshalJSON(data []byte) error {
	*s = Shape{}
	if string(data) == "{}" {
		return nil
	}
	return json.Unmarshal(data, &s.root)
}

var unreadable = &node{Opaque: "a schema that this program cannot read"}

// resolve follows references, and reports whether the value may be null. For a malformed schema it returns the node
// unreadable, because shapes come from files and from other releases.
func (s Shape) resolve(n *node) (_ *node, null bool) {
	for range 8 {
		switch {
		case n == nil:
			return unreadable, null
		case len(n.AnyOf) > 0:
			n = n.AnyOf[0]
			null = true
		case n.Ref != "":
			n = s.root.Defs[strings.TrimPrefix(n.Ref, defsPrefix)]
		case n.Opaque == "" && !slices.Contains([]string{object, array, text, integer, number, boolean}, n.Type.name):
			return unreadable, null
		default:
			return n, null || n.Type.null
		}
	}
	return unreadable, null
}

func (n *node) names() []string           { return slices.Sorted(maps.Keys(n.Properties)) }
func (n *node) requires(name string) bool { return slices.Contains(n.Required, name) }

// mayOmit reports whether a reader of the object n takes null for a field, whatever the field's type requires.
func (n *node) mayOmit(name string) bool {
	for _, with := range n.Dependent {
		if slices.Contains(with, name) {
			return false
		}
	}
	return !n.requires(name)
}

// demands reports whether a reader of the object n refuses a payload that lacks a field. present has the payload's fields.
func (s Shape) demands(n *node, name string, present map[string]bool) bool {
	for other, with := range n.Dependent {
		if present[other] && slices.Contains(with, name) {
			return true
		}
	}
	return n.requires(name) && !s.isPointer(n.Properties[name])
}

// isPointer recognizes the pointers that a writer's shape lists as required, as does a reader's from before release 0.9.
// A pointer to a slice, to a map or to an opaque type looks like its target.
func (s Shape) isPointer(n *node) bool {
	n, null := s.resolve(n)
	return null && n.Values == nil && n.Encoding == "" && (n.Items == nil || n.Length != nil)
}

// fieldsFor returns the fields that a JSON key may set: the field of that exact name, or else all fields that differ
// from the key only in letter case. If there are several, encoding/json takes the first declared, but a shape does not
// record that order.
func (n *node) fieldsFor(key string) (names []string) {
	if _, exact := n.Properties[key]; exact {
		return []string{key}
	}
	for name := range n.Properties {
		if strings.EqualFold(name, key) {
			names = append(names, name)
		}
	}
	return names
}

// describe names a resolved node's type for people.
func (n *node) describe() string {
	switch {
	case n.Opaque != "":
		return n.Opaque
	case n.Quoted != "":
		return n.Quoted + " in a string"
	case n.Encoding != "":
		return n.Encoding + " string"
	case n.Type.name == text && n.Format != "":
		return n.Format + " string"
	case n.Values != nil:
		return "map"
	}
	return n.Type.name
}

// A Field is a field of a shape, at any depth.
type Field struct {
	Path     string `json:"path"` // such as lines[].sku; * stands for the keys of a map
	Type     string `json:"type"` // for people, such as "integer" or "array of string"
	Optional bool   `json:"optional,omitempty"`
}

// Fields lists the fields at all depths, sorted by name, with each field before its nested fields. It lists the fields
// of a recursive type once.
func (s Shape) Fields() (fields []Field) {
	seen := map[*node]bool{}
	var walk func(n *node, path string)
	walk = func(n *node, path string) {
		n, _ = s.resolve(n)
		if n == unreadable || seen[n] {
			return
		}
		seen[n] = true
		walk(n.Items, path+"[]")
		walk(n.Values, join(path, "*"))
		for _, name := range n.names() {
			field, _ := s.resolve(n.Properties[name])
			typ := field.describe()
			for _, inner := range []*node{field.Items, field.Values} {
				inner, _ = s.resolve(inner)
				if inner != unreadable {
					typ += " of " + inner.describe()
				}
			}
			fields = append(fields, Field{join(path, name), typ, !n.requires(name)})
			walk(field, join(path, name))
		}
	}
	walk(s.root, "")
	return fields
}

func join(path, name string) string {
	if path == "" {
		return name
	}
	return path + "." + name
}
