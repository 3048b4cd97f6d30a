package jsonfields

import (
	"encoding/json"
	"reflect"
)

// presentFields records which parts of a Go value a payload sets. A nil pointer means that the payload omits the value.
type presentFields struct {
	null    bool
	parts   []*presentFields // a struct's fields in fieldsOf order, or a list's elements
	length  int              // number of elements, for a list
	entries map[any]entry
}

type entry struct {
	key   string // the map key, as the payload spells it
	value *presentFields
}

// opaquePresence is shared by all values of opaque types (see isOpaque). It is never modified.
var opaquePresence = new(presentFields)

type skippedValue struct{}

func (*skippedValue) UnmarshalJSON([]byte) error { return nil }

// readPresence consumes the next JSON value. If the value's key is a duplicate, g holds the parts that the earlier
// values set, because encoding/json merges duplicates.
func readPresence(d *json.Decoder, t reflect.Type, g *presentFields) (*presentFields, error) {
	nilable := t.Kind() != reflect.Struct && t.Kind() != reflect.Array
	for t.Kind() == reflect.Pointer && !isOpaque(t) {
		t = t.Elem()
	}
	if isOpaque(t) {
		return opaquePresence, d.Decode(new(skippedValue))
	}
	token, err := d.Token()
	switch _, opens := token.(json.Delim); {
	case err != nil:
		return nil, err
	case token == nil && (nilable || g == nil):
		return &presentFields{null: true}, nil
	case token == nil:
		return g, nil // null leaves a struct or an array as it is
	case !opens:
		return new(presentFields), nil // a []byte, which is encoded as a base64 string
	case g == nil || g.null:
		g = new(presentFields)
	}
	switch t.Kind() {
	case reflect.Struct:
		err = g.readStruct(d, fieldsOf(t))
	case reflect.Map:
		err = g.readMap(d, t)
	default:
		err = g.readList(d, t)
	}
	if err == nil {
		_, err = d.Token() // consume the closing bracket
	}
	return g, err
}

func (g *presentFields) readStruct(d *json.Decoder, fields []field) error {
	if g.parts == nil {
		g.parts = make([]*presentFields, len(fields))
	}
	return eachKey(d, func(key string) (err error) {
		i := fieldFor(fields, key)
		if i < 0 {
			return d.Decode(new(skippedValue))
		}
		g.parts[i], err = readPresence(d, fields[i].typ, g.parts[i])
		return err
	})
}

func (g *presentFields) readMap(d *json.Decoder, t reflect.Type) error {
	if g.entries == nil {
		g.entries = map[any]entry{}
	}
	return eachKey(d, func(key string) error {
		value, err := readPresence(d, t.Elem(), nil) // a repeated key replaces its entry
		g.entries[mapKey(t.Key(), key)] = entry{key, value}
		return err
	})
}

// mapKey decodes a key, since two spellings such as "1" and "01" may name one entry.
func mapKey(t reflect.Type, key string) any {
	if t == reflect.TypeFor[string]() {
		return key
	}
	m := reflect.New(reflect.MapOf(t, reflect.TypeFor[bool]()))
	object, _ := json.Marshal(map[string]bool{key: true}) // a map of strings always encodes
	if json.Unmarshal(object, m.Interface()) != nil {
		return key
	}
	return m.Elem().MapKeys()[0].Interface()
}

func (g *presentFields) readList(d *json.Decoder, t reflect.Type) (err error) {
	for g.length = 0; err == nil && d.More(); {
		if t.Kind() == reflect.Array && g.length == t.Len() {
			err = d.Decode(new(skippedValue))
			continue
		}
		if g.length == len(g.parts) {
			g.parts = append(g.parts, nil)
		}
		g.parts[g.length], err = readPresence(d, t.Elem(), g.parts[g.length])
		g.length++
	}
	// encoding/json zeroes the rest of an array. A shortened slice keeps its old elements, which reappear if the key is
	// repeated again; an empty slice does not.
	if t.Kind() == reflect.Array || g.length == 0 {
		g.parts = g.parts[:g.length]
	}
	return err
}

func eachKey(d *json.Decoder, readValue func(key string) error) error {
	for d.More() {
		token, err := d.Token()
		if err != nil {
			return err
		}
		key, _ := token.(string)
		if err := readValue(key); err != nil {
			return err
		}
	}
	return nil
}

// part returns the presence of a struct's i-th field or a list's i-th element.
func (g *presentFields) part(i int) *presentFields {
	if g == nil || i >= len(g.parts) {
		return nil
	}
	return g.parts[i]
}
