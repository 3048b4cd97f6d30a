package jsonfields

import (
	"encoding/json"
	"reflect"
)

// A given records which parts of a Go value a payload sets. A nil *given is a value that the payload does not mention.
type given struct {
	null    bool
	parts   []*given // of a struct by fieldsOf, of a list by position
	length  int      // of a list
	entries map[any]entry
}

type entry struct {
	key   string // as the payload spells it
	value *given
}

// present is the given of every opaque value. It is never changed.
var present = new(given)

type skipped struct{}

func (*skipped) UnmarshalJSON([]byte) error { return nil }

// read consumes the next value. If its key is repeated, g holds what the earlier values have set: decoding merges them.
func read(d *json.Decoder, t reflect.Type, g *given) (*given, error) {
	nilable := t.Kind() != reflect.Struct && t.Kind() != reflect.Array
	for t.Kind() == reflect.Pointer && !opaque(t) {
		t = t.Elem()
	}
	if opaque(t) {
		return present, d.Decode(new(skipped))
	}
	token, err := d.Token()
	switch _, opens := token.(json.Delim); {
	case err != nil:
		return nil, err
	case token == nil && (nilable || g == nil):
		return &given{null: true}, nil
	case token == nil:
		return g, nil // null leaves a struct or an array as it is
	case !opens:
		return new(given), nil // base64 for a slice of bytes
	case g == nil || g.null:
		g = new(given)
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
		_, err = d.Token() // the closing bracket
	}
	return g, err
}

func (g *given) readStruct(d *json.Decoder, fields []field) error {
	if g.parts == nil {
		g.parts = make([]*given, len(fields))
	}
	return eachKey(d, func(key string) (err error) {
		i := fieldFor(fields, key)
		if i < 0 {
			return d.Decode(new(skipped))
		}
		g.parts[i], err = read(d, fields[i].typ, g.parts[i])
		return err
	})
}

func (g *given) readMap(d *json.Decoder, t reflect.Type) error {
	if g.entries == nil {
		g.entries = map[any]entry{}
	}
	return eachKey(d, func(key string) error {
		value, err := read(d, t.Elem(), nil) // a repeated key replaces its entry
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
	object, _ := json.Marshal(map[string]bool{key: true}) // cannot fail
	if json.Unmarshal(object, m.Interface()) != nil {
		return key
	}
	return m.Elem().MapKeys()[0].Interface()
}

func (g *given) readList(d *json.Decoder, t reflect.Type) (err error) {
	for g.length = 0; err == nil && d.More(); {
		if t.Kind() == reflect.Array && g.length == t.Len() {
			err = d.Decode(new(skipped))
			continue
		}
		if g.length == len(g.parts) {
			g.parts = append(g.parts, nil)
		}
		g.parts[g.length], err = read(d, t.Elem(), g.parts[g.length])
		g.length++
	}
	// Decoding zeroes the rest of an array. A slice that it shortens keeps its elements for the next repeat, unless it is empty.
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

// part is a struct's field or a list's element.
func (g *given) part(i int) *given {
	if g == nil || i >= len(g.parts) {
		return nil
	}
	return g.parts[i]
}
