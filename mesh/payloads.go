package mesh

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"reflect"
	"slices"
	"strings"
)

// Payloads configures how a typed handler, such as one made with [On], decodes payloads. The zero
// value ignores fields that the handler's type lacks, and leaves empty the fields that the payload
// lacks: then a field that the writer renames is lost silently.
//
// An event that is refused is dead-lettered at once, with the field in its error. Replay it when the handler knows the new form.
type Payloads struct {
	// RefuseUnknown refuses a payload with a field that the type lacks.
	RefuseUnknown bool
	// RequireFields refuses a payload that lacks a field of the type, unless the field's tag has omitempty or omitzero.
	RequireFields bool
	// Upcast turns a payload of an older form into one of today's, before it is decoded. It is called for every event, with the value
	// of the header VersionHeader, "" for an event without.
	Upcast        func(version string, payload []byte) ([]byte, error)
	VersionHeader string
}

func (p *Payloads) isZero() bool {
	return !p.RefuseUnknown && !p.RequireFields && p.Upcast == nil && p.VersionHeader == ""
}

// of makes a typed handler decode by these rules.
func (p Payloads) of(h Handler) Handler {
	if p.isZero() {
		return h
	}
	return func(ctx context.Context, d Delivery[[]byte]) error {
		d.payloads = &p
		return h(ctx, d)
	}
}

// decode puts an event's payload into a value, by the rules if there are any.
func (p *Payloads) decode(e *Event, payload []byte, into any) (err error) {
	if p == nil {
		return json.Unmarshal(payload, into)
	}
	if p.Upcast != nil {
		version := e.Headers[p.VersionHeader]
		if payload, err = p.Upcast(version, payload); err != nil {
			return fmt.Errorf("upcast from version %q: %w", version, err)
		}
	}
	decoder := json.NewDecoder(bytes.NewReader(payload))
	if p.RefuseUnknown {
		decoder.DisallowUnknownFields()
	}
	if err := decoder.Decode(into); err != nil {
		return err
	}
	if _, err := decoder.Token(); !errors.Is(err, io.EOF) {
		return errors.New("unexpected data after the JSON value")
	}
	if !p.RequireFields {
		return nil
	}
	var value any
	if err := json.Unmarshal(payload, &value); err != nil {
		return err
	}
	if field := missing(reflect.TypeOf(into).Elem(), value, ""); field != "" {
		return fmt.Errorf("field %s is missing", field)
	}
	return nil
}

var unmarshaler = reflect.TypeFor[json.Unmarshaler]()

// missing is the path of the first field that a type must have and a JSON value lacks; "" if it has all.
func missing(t reflect.Type, value any, path string) string {
	if t.Implements(unmarshaler) || reflect.PointerTo(t).Implements(unmarshaler) {
		return "" // only it knows what it needs
	}
	switch t.Kind() {
	case reflect.Pointer:
		return missing(t.Elem(), value, path)
	case reflect.Slice, reflect.Array:
		list, _ := value.([]any)
		for i, one := range list {
			if field := missing(t.Elem(), one, fmt.Sprintf("%s[%d]", path, i)); field != "" {
				return field
			}
		}
	case reflect.Map:
		object, _ := value.(map[string]any)
		for key, one := range object {
			if field := missing(t.Elem(), one, join(path, key)); field != "" {
				return field
			}
		}
	case reflect.Struct:
		if object, ok := value.(map[string]any); ok {
			return missingIn(t, object, path)
		}
	}
	return ""
}

func missingIn(t reflect.Type, object map[string]any, path string) string {
	for i := range t.NumField() {
		f := t.Field(i)
		name, options, _ := strings.Cut(f.Tag.Get("json"), ",")
		if f.Anonymous && name == "" && embedded(f.Type).Kind() == reflect.Struct { // its fields are the struct's own
			if field := missingIn(embedded(f.Type), object, path); field != "" {
				return field
			}
			continue
		}
		if !f.IsExported() || name == "-" && options == "" {
			continue
		}
		if name == "" {
			name = f.Name
		}
		value, has := lookUp(object, name)
		optional := slices.ContainsFunc(strings.Split(options, ","), func(o string) bool { return o == "omitempty" || o == "omitzero" })
		if !has && !optional {
			return join(path, name)
		}
		if field := missing(f.Type, value, join(path, name)); field != "" {
			return field
		}
	}
	return ""
}

func embedded(t reflect.Type) reflect.Type {
	if t.Kind() == reflect.Pointer {
		return t.Elem()
	}
	return t
}

// lookUp finds a field as encoding/json does: an exact name first, then one that differs in case.
func lookUp(object map[string]any, name string) (value any, has bool) {
	if value, has = object[name]; has {
		return value, true
	}
	for key, value := range object {
		if strings.EqualFold(key, name) {
			return value, true
		}
	}
	return nil, false
}

func join(path, name string) string {
	if path == "" {
		return name
	}
	return path + "." + name
}
