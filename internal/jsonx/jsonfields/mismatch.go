package jsonfields

import (
	"encoding/json"
	"reflect"
	"slices"
)

// Mismatch compares the keys of a payload with the fields of the struct t, into which it decodes. It reports nothing
// unless the payload has an unknown key. lacking is then the result of [Missing]. unread is true if all keys are unknown,
// although t has a required field or only unexported ones.
func Mismatch(t reflect.Type, payload []byte) (unread bool, lacking string) {
	for t.Kind() == reflect.Pointer && !isOpaque(t) {
		t = t.Elem()
	}
	var keys map[string]skippedValue
	if t.Kind() != reflect.Struct || decodesItself(reflect.PointerTo(t)) || json.Unmarshal(payload, &keys) != nil {
		return false, ""
	}
	fields := fieldsOf(t)
	unknown := 0
	for key := range keys {
		if fieldFor(fields, key) < 0 {
			unknown++
		}
	}
	if unknown == 0 || slices.ContainsFunc(fields, func(f field) bool { return f.otherKeys }) {
		return false, ""
	}
	lacking, _ = Missing(t, payload) // the payload is valid JSON
	needsData := lacking != "" || len(fields) == 0 && Unexported(t) != ""
	return needsData && unknown == len(keys), lacking
}
