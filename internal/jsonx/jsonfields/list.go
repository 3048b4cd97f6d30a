package jsonfields

import (
	"reflect"
	"slices"
	"strings"
)

// A Field is a struct field that encoding/json writes and reads, possibly promoted from an embedded struct.
type Field struct {
	Name                string
	Type                reflect.Type
	OmitEmpty, OmitZero bool
	Quoted              bool     // the tag has the option ",string", and it applies to the type
	Indirect            bool     // behind an embedded pointer, so it is not written while that is nil
	Optional            bool     // [Check] never requires it
	RequiredWith        []string // if it is Indirect: the fields that make [Check] require it
	Unsettable          bool     // behind an unexported embedded pointer, so decoding it fails
	OtherKeys           bool     // Name does not tell which keys it takes: it is an embedded map, or has the tag option "case"
}

// Of lists a struct's fields in declaration order.
func Of(t reflect.Type) (fields []Field) {
	for _, f := range fieldsOf(t) {
		out := Field{Name: f.name, Type: f.typ, OtherKeys: f.otherKeys, Optional: f.optional}
		for _, other := range fieldsOf(t) {
			if f.pointer != nil && !f.optional && other.isBehind(f.pointer) && other.name != f.name {
				out.RequiredWith = append(out.RequiredWith, other.name)
			}
		}
		for i := range f.index {
			sf := t.FieldByIndex(f.index[:i+1])
			if sf.Type.Kind() == reflect.Pointer {
				out.Indirect = out.Indirect || i < len(f.index)-1
				out.Unsettable = out.Unsettable || !sf.IsExported()
			}
		}
		options := strings.Split(t.FieldByIndex(f.index).Tag.Get("json"), ",")[1:]
		out.OmitEmpty = slices.Contains(options, "omitempty")
		out.OmitZero = slices.Contains(options, "omitzero")
		kind := f.typ.Kind()
		if kind == reflect.Pointer && f.typ.Name() == "" {
			kind = f.typ.Elem().Kind()
		}
		out.Quoted = slices.Contains(options, "string") && (kind >= reflect.Bool && kind <= reflect.Float64 || kind == reflect.String)
		fields = append(fields, out)
	}
	return fields
}
