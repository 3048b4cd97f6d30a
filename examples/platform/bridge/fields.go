package bridge

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"jetmesh/mesh"
)

// Fields are the payload of a command whose fields have several names, since it may be that of an event. The first name that is present counts.
// Two that are present with different values are an error, as is a value of another type: see [Fields.Err].
type Fields struct {
	payload map[string]json.RawMessage
	errs    []error
}

// UnmarshalJSON reads an object.
func (f *Fields) UnmarshalJSON(data []byte) error { return json.Unmarshal(data, &f.payload) }

// Text reads a string or a number; "" if there is none.
func (f *Fields) Text(names ...string) string {
	text := func(raw json.RawMessage) (s string, err error) {
		if raw[0] == '-' || raw[0] >= '0' && raw[0] <= '9' {
			return string(raw), nil
		}
		err = json.Unmarshal(raw, &s) // null is ""
		return s, err
	}
	s, _ := field(f, text, func(a, b string) bool { return a == b }, names)
	return s
}

// Time reads a time in the form of RFC 3339; nil for null. given tells null from a field that is missing.
func (f *Fields) Time(names ...string) (at *time.Time, given bool) {
	parse := func(raw json.RawMessage) (at *time.Time, err error) {
		err = json.Unmarshal(raw, &at)
		return at, err
	}
	return field(f, parse, func(a, b *time.Time) bool { return a == b || a != nil && b != nil && a.Equal(*b) }, names)
}

// Err reports all that was wrong with the fields read so far. No retry mends it.
func (f *Fields) Err() error { return mesh.Permanent(errors.Join(f.errs...)) }

func field[T any](f *Fields, parse func(json.RawMessage) (T, error), same func(a, b T) bool, names []string) (value T, given bool) {
	first := ""
	for _, name := range names {
		raw, ok := f.payload[name]
		if !ok {
			continue
		}
		v, err := parse(bytes.TrimSpace(raw))
		switch {
		case err != nil:
			f.errs = append(f.errs, fmt.Errorf("%s: %w", name, err))
		case !given:
			value = v
			first = name
		case !same(v, value):
			f.errs = append(f.errs, fmt.Errorf("%s and %s differ", first, name))
		}
		given = true
	}
	return value, given
}
