package jsonfields

import (
	"reflect"
	"sync"
)

var unexported sync.Map // reflect.Type to the result of Unexported

// Unexported returns a struct within t whose fields are all unexported, so that encoding/json writes it as {}. It
// returns "" if there is none.
func Unexported(t reflect.Type) string {
	name, known := unexported.Load(t)
	if !known {
		name = findUnexported(t, map[reflect.Type]bool{})
		unexported.Store(t, name)
	}
	return name.(string)
}

func findUnexported(t reflect.Type, seen map[reflect.Type]bool) string {
	if pointer := reflect.PointerTo(t); seen[t] || Marshals(pointer) || MarshalsText(pointer) {
		return ""
	}
	seen[t] = true
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
		return findUnexported(t.Elem(), seen)
	case reflect.Struct:
	default:
		return ""
	}
	fields := Of(t)
	for _, f := range fields {
		if name := findUnexported(f.Type, seen); name != "" {
			return name
		}
	}
	if _, isMessage := reflect.PointerTo(t).MethodByName("ProtoReflect"); isMessage { // its unexported fields are caches
		return ""
	}
	for i := range t.NumField() {
		f := t.Field(i)
		if len(fields) == 0 && !f.IsExported() && f.Type.Size() > 0 && f.Name != "_" && f.Tag.Get("json") != "-" {
			return t.String()
		}
	}
	return ""
}
