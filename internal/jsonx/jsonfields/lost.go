package jsonfields

import (
	"encoding/json"
	"reflect"
	"slices"
	"sync"
	"time"
	"unicode/utf8"
)

// Lost finds a value in v that differs after v is stored as JSON and read back. field is its path, such as ".Items[].price".
// remedy is "" if nothing is lost. v must have been encoded, which rules out a cycle.
func Lost(v any) (field, remedy string) { return lostValue(reflect.ValueOf(v), false) }

// lostValue implements Lost. untyped means that v is inside an interface.
func lostValue(v reflect.Value, untyped bool) (field, remedy string) {
	const maxExact = 1 << 53 // of a float64
	if !v.IsValid() || v.IsZero() {
		return "", ""
	}
	switch {
	case v.Type() == reflect.TypeFor[time.Time]() && v.CanInterface():
		at := v.Interface().(time.Time)
		if _, change := at.ZoneBounds(); !change.IsZero() && at.Location() != time.Local {
			return "", "only the time's offset is stored: keep the zone's name in another field"
		}
	case v.Kind() == reflect.Pointer, v.Kind() == reflect.Interface:
		return lostValue(v.Elem(), untyped || v.Kind() == reflect.Interface)
	case encodesItself(v.Type()):
		return lostBesideEmbedded(v)
	case v.Kind() == reflect.String && !utf8.ValidString(v.String()):
		return "", "invalid UTF-8 is replaced: use []byte"
	case untyped && (v.CanInt() && (v.Int() > maxExact || v.Int() < -maxExact) || v.CanUint() && v.Uint() > maxExact):
		return "", "the number comes back as a rounded float64: use an integer type instead of any"
	default:
		return lostPart(v, untyped)
	}
	return "", ""
}

func lostPart(v reflect.Value, untyped bool) (field, remedy string) {
	switch v.Kind() {
	case reflect.Struct:
		if hidden := hiddenValue(v); hidden != "" {
			return hidden, "another field has the same JSON name: rename one"
		}
		_, message := reflect.PointerTo(v.Type()).MethodByName("ProtoReflect") // its unexported fields are caches
		for f, value := range v.Fields() {
			switch {
			case f.Tag.Get("json") == "-":
			case f.IsExported() || f.Anonymous:
				field, remedy = lostValue(value, untyped)
			case !value.IsZero() && !message:
				remedy = "export the field"
			}
			if remedy != "" {
				return "." + f.Name + field, remedy
			}
		}
	case reflect.Slice, reflect.Array:
		for i := 0; i < v.Len() && v.Type().Elem().Kind() != reflect.Uint8; i++ {
			field, remedy = lostValue(v.Index(i), untyped)
			if remedy != "" {
				return "[]" + field, remedy
			}
		}
	case reflect.Map:
		for entry := v.MapRange(); entry.Next(); {
			if key := entry.Key(); key.Kind() == reflect.String && !utf8.ValidString(key.String()) {
				return ".*", "invalid UTF-8 in a key is replaced: encode the key"
			}
			field, remedy = lostValue(entry.Value(), untyped)
			if remedy != "" {
				return ".*" + field, remedy // a key may be personal data
			}
		}
	}
	return "", ""
}

func encodesItself(t reflect.Type) bool {
	pointer := reflect.PointerTo(t)
	return Marshals(pointer) || MarshalsText(pointer)
}

// lostBesideEmbedded finds a field that is not written because v has the JSON method of an embedded type. Reflection
// cannot tell such a method from v's own, so v is encoded and read back.
func lostBesideEmbedded(v reflect.Value) (field, remedy string) {
	if v.Kind() != reflect.Struct || !v.CanInterface() || !embedsEncoder(v.Type()) {
		return "", ""
	}
	back, ok := readBack(v)
	if !ok {
		return "", ""
	}
	for f, value := range v.Fields() {
		if f.Tag.Get("json") != "-" && !value.IsZero() && back.FieldByIndex(f.Index).IsZero() {
			return "." + f.Name, "only an embedded type is stored: give the embedded field a name"
		}
	}
	return "", ""
}

func embedsEncoder(t reflect.Type) bool {
	for f := range t.Fields() {
		if f.Anonymous && (encodesItself(f.Type) || Marshals(f.Type) || MarshalsText(f.Type)) {
			return true
		}
	}
	return false
}

// readBack fails if a JSON method fails or panics, as one does that is promoted from a nil pointer.
func readBack(v reflect.Value) (back reflect.Value, ok bool) {
	defer func() { _ = recover() }()
	written, read := reflect.New(v.Type()), reflect.New(v.Type())
	written.Elem().Set(v)
	data, err := json.Marshal(written.Interface())
	return read.Elem(), err == nil && json.Unmarshal(data, read.Interface()) == nil
}

// hiddenValue returns the path of a struct's field that has a value, but has lost its JSON name to another field.
func hiddenValue(v reflect.Value) (path string) {
	for _, f := range hiddenFields(v.Type()) {
		if value, err := v.FieldByIndexErr(f.index); err != nil || value.IsZero() {
			continue
		}
		for i := range f.index {
			path += "." + v.Type().FieldByIndex(f.index[:i+1]).Name
		}
		return path
	}
	return ""
}

var hiddenCache sync.Map // caches the hidden []field of each reflect.Type

func hiddenFields(t reflect.Type) []field {
	if known, ok := hiddenCache.Load(t); ok {
		return known.([]field)
	}
	hidden := slices.DeleteFunc(declaredFields(t), func(f field) bool {
		return slices.ContainsFunc(fieldsOf(t), func(visible field) bool { return slices.Equal(visible.index, f.index) })
	})
	hiddenCache.Store(t, hidden)
	return hidden
}
