package saga

import (
	"bytes"
	"encoding"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"unicode/utf8"

	"jetmesh/internal/jsonx/shape"
)

// encode marshals v to JSON. It rejects invalid UTF-8, which Postgres would not store.
func encode(v any) (data []byte, err error) {
	defer recoverJSON(&err)
	if data, err = json.Marshal(v); err == nil && !utf8.Valid(data) {
		return nil, errors.New("its JSON is not valid UTF-8")
	}
	return data, err
}

func decode(data []byte, v any) (err error) {
	defer recoverJSON(&err)
	return json.Unmarshal(data, v)
}

// decodeAnew is decode for a pointer to a value in use. Decoding alone would keep omitted fields and merge maps.
func decodeAnew(data []byte, v any) error {
	target := reflect.ValueOf(v)
	stored := reflect.New(target.Type().Elem())
	if decode(data, stored.Interface()) == nil { // an UnmarshalJSON may need its receiver's state
		reset(target, stored)
	}
	return decode(data, v)
}

// reset clears the parts of v that JSON stores. It keeps the pointers that stored has too: the caller may read through them.
func reset(v, stored reflect.Value) {
	switch {
	case v.Kind() == reflect.Pointer && !v.IsNil() && !stored.IsNil():
		reset(v.Elem(), stored.Elem())
	case v.Kind() == reflect.Interface && v.Elem().Kind() == reflect.Pointer && !stored.IsNil():
		reset(v.Elem(), reflect.New(v.Elem().Type().Elem()))
	case v.Kind() == reflect.Struct && !decodesItself(v.Type()):
		for i := range v.NumField() {
			if f := v.Type().Field(i); f.Tag.Get("json") != "-" && (f.IsExported() || f.Anonymous) {
				reset(v.Field(i), stored.Field(i))
			}
		}
	case v.CanSet():
		v.SetZero()
	}
}

func decodesItself(t reflect.Type) bool {
	return implements[json.Unmarshaler](t) || implements[encoding.TextUnmarshaler](t)
}

// checkRenamed fails if V lacks a stored value and has a field that is not stored. See [shape.Drift.Added] for blank.
func checkRenamed[V any](stored []byte, blank []string) error {
	var v V
	if decode(stored, &v) != nil {
		return nil // decodeStep reports it
	}
	if renamed := renamedField(&v, stored, blank); renamed != "" {
		return fmt.Errorf("%v %s: keep the old field, and read it in Compensate, until the older sagas have ended", reflect.TypeFor[V](), renamed)
	}
	return nil
}

// renamedField returns [shape.Drift.Renamed] for the pointer into which stored was decoded.
func renamedField(decoded any, stored []byte, blank []string) string {
	v := reflect.ValueOf(decoded).Elem()
	for _, written := range []any{decoded, v.Interface()} { // MarshalJSON may have either receiver
		if again, _ := encode(written); bytes.Equal(again, stored) {
			return "" // MarshalJSON may write more than the type's fields
		}
	}
	return shape.DriftOf(shape.OfStored(v.Type()), stored).WithoutNewBools().Renamed(blank)
}

// recoverJSON turns a panic in a user's MarshalJSON or UnmarshalJSON into an error, so that it cannot crash the relay.
func recoverJSON(err *error) {
	if p := recover(); p != nil {
		*err = fmt.Errorf("a JSON method panicked: %v", p)
	}
}

// A typeCheck finds types whose values do not survive a JSON round trip.
type typeCheck struct {
	// strict also rejects types that round-trip only when they are empty, such as structs without exported fields.
	strict bool
	seen   map[reflect.Type]bool
}

func checkJSON(t reflect.Type, strict bool) error {
	return typeCheck{strict, map[reflect.Type]bool{}}.check(t, t.String(), true)
}

func implements[I any](t reflect.Type) bool {
	return reflect.PointerTo(t).Implements(reflect.TypeFor[I]())
}

func (c typeCheck) check(t reflect.Type, path string, top bool) error {
	if c.seen[t] {
		return nil
	}
	c.seen[t] = true
	if decodesItself(t) {
		return nil
	}
	if implements[json.Marshaler](t) || implements[encoding.TextMarshaler](t) {
		// A custom marshaler needs no unmarshaler if the default decoder can read its output.
		if data, err := encode(reflect.New(t).Interface()); err == nil && decode(data, reflect.New(t).Interface()) != nil {
			return fmt.Errorf("%s can be written but not read back: give %v an UnmarshalJSON method", path, t)
		}
		return nil
	}
	switch t.Kind() {
	case reflect.Chan, reflect.Func, reflect.Complex64, reflect.Complex128, reflect.UnsafePointer:
		return fmt.Errorf("%s is a %v: remove it, or tag the field `json:\"-\"`", path, t.Kind())
	case reflect.Interface:
		if c.strict && t.NumMethod() > 0 {
			return fmt.Errorf("%s is an interface: use a concrete type, or tag the field `json:\"-\"`", path)
		}
	case reflect.Map:
		if key := reflect.Zero(t.Key()); key.Kind() != reflect.String && !key.CanInt() && !key.CanUint() && !implements[encoding.TextUnmarshaler](t.Key()) {
			return fmt.Errorf("%s has keys of type %v: use strings or integers", path, t.Key())
		}
		return c.check(t.Elem(), path, top)
	case reflect.Pointer, reflect.Slice, reflect.Array:
		return c.check(t.Elem(), path, top)
	case reflect.Struct:
		return c.checkFields(t, path, top)
	}
	return nil
}

func (c typeCheck) checkFields(t reflect.Type, path string, top bool) error {
	kept, lost := 0, 0
	for f := range t.Fields() {
		switch {
		case f.Tag.Get("json") == "-" || f.Type.Size() == 0:
		case f.IsExported() || f.Anonymous && f.Type.Kind() == reflect.Struct:
			kept++
			if err := c.check(f.Type, path+"."+f.Name, false); err != nil {
				return err
			}
		case c.strict && f.Anonymous && f.Type.Kind() == reflect.Pointer:
			return fmt.Errorf("%s embeds a pointer to the unexported type %s: embed the value", path, f.Name)
		default:
			lost++
		}
	}
	// An empty protobuf message has only unexported fields, and loses nothing.
	_, message := reflect.PointerTo(t).MethodByName("ProtoReflect")
	if c.strict && top && kept == 0 && lost > 0 && !message {
		return fmt.Errorf("%s has no exported field: export the fields that must be stored", path)
	}
	return nil
}
