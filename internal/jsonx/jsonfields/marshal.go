package jsonfields

import (
	"bytes"
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
)

// Marshal is json.Marshal for a payload. It refuses one that holds a struct which is written as {}, because it has fields
// but exports none.
func Marshal(payload any) ([]byte, error) {
	data, err := json.Marshal(payload)
	if err != nil || !bytes.Contains(data, []byte("{}")) {
		return data, err
	}
	if t := findSealed(reflect.ValueOf(payload)); t != nil {
		return nil, fmt.Errorf("%s has no exported field, so it would be written as {}: export its fields", t)
	}
	return data, nil
}

// findSealed returns the type of such a struct in v, or nil. v has been encoded, which rules out a cycle.
func findSealed(v reflect.Value) reflect.Type {
	switch v.Kind() {
	case reflect.Pointer, reflect.Interface:
		return findSealed(v.Elem())
	case reflect.Struct:
		if encodesItself(v.Type()) {
			return nil
		}
		if Unexported(v.Type()) == v.Type().String() {
			return v.Type()
		}
		return findSealedField(v)
	case reflect.Slice, reflect.Array, reflect.Map:
		if encodesItself(v.Type()) || v.Type().Elem().Kind() < reflect.Array { // the kinds below are numbers and bool
			return nil
		}
		for _, item := range v.Seq2() {
			if t := findSealed(item); t != nil {
				return t
			}
		}
	}
	return nil
}

func findSealedField(v reflect.Value) (t reflect.Type) {
	for f, value := range v.Fields() {
		tag := f.Tag.Get("json")
		embedded := reflect.Indirect(value)
		switch {
		case tag == "-", strings.Contains(tag, ",omitzero") && value.IsZero():
		case f.Anonymous && embedded.Kind() == reflect.Struct: // such as a lock, which is not written as a value
			t = findSealedField(embedded)
		case f.IsExported():
			t = findSealed(value)
		}
		if t != nil {
			return t
		}
	}
	return nil
}
