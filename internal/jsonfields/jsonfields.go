// Package jsonfields compares a JSON value with a Go type, by the naming rules of encoding/json.
package jsonfields

import (
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"
)

// Missing is the path of the first field that a type requires and a decoded JSON value lacks; "" if it has all.
func Missing(t reflect.Type, value any) string { return missing(t, value, "") }

var unmarshaler = reflect.TypeFor[json.Unmarshaler]()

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
