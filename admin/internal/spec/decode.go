package spec

import (
	"encoding/json"
	"slices"
	"strconv"
	"strings"

	"github.com/santhosh-tekuri/jsonschema/v6"

	"jetmesh/internal/text/input"
)

// decodeStrictly decodes one JSON value. It rejects trailing data, duplicate keys, NUL in strings, and numbers that are
// not integers. The top-level fields named in raw are only checked to be JSON. It reports false after adding errors to
// c.
//
// A decoded value takes many times the memory of its text, and a validation error a hundred times. So the decoder
// follows the schema: it stops at a list that is too long and after maxFieldErrors errors, and skips values that the
// schema does not allow.
func decodeStrictly(c *fieldErrors, body []byte, schema *jsonschema.Schema, raw []string) (any, bool) {
	d := &strictDecoder{body: body, raw: raw}
	if wrong := input.CheckJSON(body); wrong != nil {
		c.add("body", "is not JSON: %v", wrong)
		return nil, false
	}
	value, ok := d.value(nil, schema)
	if !ok {
		c.merge(&d.errs)
	}
	return value, ok
}

// A strictDecoder walks JSON that is known to be valid. Unlike a [json.Decoder] it skips a value without copying it.
type strictDecoder struct {
	body []byte // the input that is not read yet
	raw  []string
	errs fieldErrors // errors found so far; reported only if decoding stops early
}

// maxDepth bounds a body's nesting, except in raw fields.
const maxDepth = 16

// stop ends decoding with one error.
func (d *strictDecoder) stop(path []string, format string, args ...any) (any, bool) {
	name := "body"
	if len(path) > 0 {
		name = strings.Join(path, ".")
	}
	d.errs = fieldErrors{}
	d.errs.add(name, format, args...)
	return nil, false
}

// value decodes the next value. A nil schema allows any value.
func (d *strictDecoder) value(path []string, schema *jsonschema.Schema) (any, bool) {
	if len(path) > maxDepth {
		return d.stop(nil, "is nested too deeply")
	}
	for schema != nil && schema.Ref != nil {
		schema = schema.Ref
	}
	switch next := d.peek(); {
	case next == '[' && allowsType(schema, "array"):
		return d.list(path, schema)
	case next == '{' && allowsType(schema, "object") && !isFreeForm(schema):
		return d.object(path, schema)
	}
	text, depth := d.skip()
	if len(path)+depth-1 > maxDepth {
		return d.stop(nil, "is nested too deeply")
	}
	switch text[0] {
	case '[': // the schema allows no array here, so an empty array gives the same error
		return []any{}, true
	case '{':
		return map[string]any{}, true
	case 't', 'f':
		return text[0] == 't', true
	case 'n':
		return nil, true
	case '"':
		s := unquote(text)
		if strings.ContainsRune(s, 0) {
			return d.stop(path, "holds NUL")
		}
		return s, true
	default:
		if !wholeNumber.Match(text) {
			return d.stop(path, "must be a whole number of at most 18 digits")
		}
		return json.Number(text), true
	}
}

func allowsType(schema *jsonschema.Schema, kind string) bool {
	return schema == nil || schema.Types == nil || slices.Contains(schema.Types.ToStrings(), kind)
}

// isFreeForm reports whether a schema says nothing about an object's fields.
func isFreeForm(s *jsonschema.Schema) bool {
	return s != nil && s.Properties == nil && s.AdditionalProperties == nil && s.Required == nil && s.MinProperties == nil && s.MaxProperties == nil && s.AllOf == nil
}

func (d *strictDecoder) list(path []string, schema *jsonschema.Schema) (any, bool) {
	if schema == nil {
		schema = &jsonschema.Schema{}
	}
	if limit := schema.MaxItems; limit != nil && d.count() > *limit {
		return d.stop(path, "must have at most %d items", *limit)
	}
	list := []any{}
	for d.body = d.body[1:]; d.more(); {
		v, ok := d.element(append(path, strconv.Itoa(len(list))), schema.Items2020)
		if !ok {
			return nil, false
		}
		list = append(list, v)
	}
	return list, true
}

func (d *strictDecoder) object(path []string, schema *jsonschema.Schema) (any, bool) {
	if schema == nil {
		schema = &jsonschema.Schema{}
	}
	if limit := schema.MaxProperties; limit != nil && d.count()/2 > *limit {
		return d.stop(path, "must have at most %d entries", *limit)
	}
	object := map[string]any{}
	for d.body = d.body[1:]; d.more(); {
		quoted, _ := d.skip()
		key := unquote(quoted)
		at := append(slices.Clone(path), key)
		if strings.ContainsRune(key, 0) {
			return d.stop(nil, "has a key that holds NUL")
		}
		if _, twice := object[key]; twice {
			return d.stop(at, "is given twice")
		}
		ok := true
		switch field := schema.Properties[key]; {
		case len(path) == 0 && slices.Contains(d.raw, key):
			d.skip()
			object[key] = true
		case field != nil:
			object[key], ok = d.value(at, field)
		case schema.AdditionalProperties == false:
			d.skip()
			d.errs.addUnknown(strings.Join(at, "."))
			object[key] = true
			ok = !d.errs.full()
		default:
			values, _ := schema.AdditionalProperties.(*jsonschema.Schema)
			object[key], ok = d.element(at, values)
		}
		if !ok {
			return nil, false
		}
	}
	return object, true
}

// element decodes and validates one value of a list or a map. It reports false once there are too many errors.
func (d *strictDecoder) element(path []string, schema *jsonschema.Schema) (any, bool) {
	known := len(d.errs.fields)
	v, ok := d.value(path, schema)
	if ok && schema != nil && len(d.errs.fields) == known {
		d.errs.validate(schema, v, strings.Join(path, "."))
	}
	return v, ok && !d.errs.full()
}

// peek moves to the next value or closing bracket, and returns its first byte.
func (d *strictDecoder) peek() byte {
	for strings.IndexByte(" \t\r\n,:", d.body[0]) >= 0 {
		d.body = d.body[1:]
	}
	return d.body[0]
}

// more reports whether a list or an object has another value. If not, it moves past the closing bracket.
func (d *strictDecoder) more() bool {
	if next := d.peek(); next != ']' && next != '}' {
		return true
	}
	d.body = d.body[1:]
	return false
}

// count returns the number of values, including keys, in the next list or object.
func (d *strictDecoder) count() (n int) {
	for ahead := (strictDecoder{body: d.body[1:]}); ahead.more(); ahead.skip() {
		n++
	}
	return n
}

// skip moves past the next value, and returns its text and how deeply it is nested.
func (d *strictDecoder) skip() (text []byte, deepest int) {
	d.peek()
	end, depth := 0, 0
scan:
	for ; end < len(d.body); end++ {
		switch d.body[end] {
		case '"':
			for end++; d.body[end] != '"'; end++ {
				if d.body[end] == '\\' {
					end++
				}
			}
		case '[', '{':
			depth++
			deepest = max(deepest, depth)
		case ']', '}':
			depth--
			if depth < 0 {
				break scan
			}
		case ',', ':', ' ', '\t', '\r', '\n':
			if depth == 0 {
				break scan
			}
		}
	}
	text = d.body[:end]
	d.body = d.body[end:]
	return text, deepest
}

func unquote(text []byte) (s string) {
	_ = json.Unmarshal(text, &s) // cannot fail: the body is valid JSON
	return s
}
