package jsonfields

import (
	"reflect"
	"time"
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
	pointer := reflect.PointerTo(v.Type())
	switch {
	case v.Type() == reflect.TypeFor[time.Time]() && v.CanInterface():
		at := v.Interface().(time.Time)
		if _, change := at.ZoneBounds(); !change.IsZero() && at.Location() != time.Local {
			return "", "only the time's offset is stored: keep the zone's name in another field"
		}
	case v.Kind() == reflect.Pointer, v.Kind() == reflect.Interface:
		return lostValue(v.Elem(), untyped || v.Kind() == reflect.Interface)
	case Marshals(pointer), MarshalsText(pointer):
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
			field, remedy = lostValue(entry.Value(), untyped)
			if remedy != "" {
				return ".*" + field, remedy // a key may be personal data
			}
		}
	}
	return "", ""
}
