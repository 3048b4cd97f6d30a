package jsonfields

import (
	"bytes"
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
)

// Missing returns the path of the first required field that a payload lacks, or "". The payload must decode into t.
//
// A field is required unless its tag has omitempty or omitzero. A field whose value is null is present. But null has no
// fields, so it does not suffice for a required struct, nor for the whole payload, even if t is a pointer.
func Missing(t reflect.Type, payload []byte) (string, error) {
	if decodesItself(reflect.PointerTo(t)) {
		return "", nil
	}
	for t.Kind() == reflect.Pointer && !isOpaque(t) {
		t = t.Elem()
	}
	g, err := readPresence(json.NewDecoder(bytes.NewReader(payload)), t, nil)
	if err != nil {
		return "", err
	}
	return strings.TrimPrefix(missingPath(t, g), "."), nil
}

// missingPath returns the path of the first missing field, such as ".lines[0].product", or "".
func missingPath(t reflect.Type, g *presentFields) string {
	if g == opaquePresence || isOpaque(t) {
		return ""
	}
	switch {
	case t.Kind() == reflect.Struct:
		return missingField(fieldsOf(t), g)
	case t.Kind() == reflect.Array:
		return missingElement(t.Elem(), g, t.Len())
	case g == nil || g.null:
		return ""
	case t.Kind() == reflect.Slice:
		return missingElement(t.Elem(), g, g.length)
	case t.Kind() == reflect.Map:
		return missingEntry(t.Elem(), g)
	}
	return missingPath(t.Elem(), g)
}

func missingField(fields []field, g *presentFields) string {
	for i, f := range fields {
		part := g.part(i)
		if f.optional && (part == nil || part.null) {
			continue
		}
		if part == nil {
			return "." + f.name
		}
		if path := missingPath(f.typ, part); path != "" {
			return "." + f.name + path
		}
	}
	return ""
}

func missingElement(t reflect.Type, g *presentFields, length int) string {
	for i := range length {
		if path := missingPath(t, g.part(i)); path != "" {
			return fmt.Sprintf("[%d]%s", i, path)
		}
	}
	return ""
}

// missingEntry returns the smallest path, so that a payload always gets the same error.
func missingEntry(t reflect.Type, g *presentFields) (first string) {
	for _, e := range g.entries {
		if path := missingPath(t, e.value); path != "" {
			path = "." + e.key + path
			if first == "" || path < first {
				first = path
			}
		}
	}
	return first
}
