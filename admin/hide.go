package admin

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"reflect"
	"slices"
	"strings"
)

// hiddenValue stands in the place of a payload's field that is hidden.
const hiddenValue = "…"

// hide removes the values of the named fields, at any depth, from all payloads of a response.
func hide(v reflect.Value, fields []string) {
	switch {
	case v.Type() == reflect.TypeFor[json.RawMessage]():
		if v.CanSet() && v.Len() > 0 {
			v.SetBytes(hideIn(v.Bytes(), fields))
		}
	case v.Kind() == reflect.Pointer && !v.IsNil():
		hide(v.Elem(), fields)
	case v.Kind() == reflect.Slice && v.Type().Elem().Kind() == reflect.Struct:
		for i := range v.Len() {
			hide(v.Index(i), fields)
		}
	case v.Kind() == reflect.Struct && v.Type().PkgPath() != "time":
		for i := range v.NumField() {
			hide(v.Field(i), fields)
		}
		if f := v.FieldByName("PayloadBase64"); f.CanSet() {
			f.SetString(hideInBase64(f.String(), fields))
		}
	}
}

// hideInBase64 covers JSON that is not UTF-8, or that has another content type.
func hideInBase64(text string, fields []string) string {
	payload, err := base64.StdEncoding.DecodeString(text)
	if err != nil || !json.Valid(payload) {
		return text
	}
	return base64.StdEncoding.EncodeToString(hideIn(payload, fields))
}

// hideIn leaves a payload without such fields as it is.
func hideIn(payload []byte, fields []string) []byte {
	decoder := json.NewDecoder(bytes.NewReader(payload))
	decoder.UseNumber()
	var tree any
	if decoder.Decode(&tree) != nil || !mask(tree, fields) {
		return payload
	}
	hidden, err := json.Marshal(tree)
	if err != nil {
		return []byte(`"` + hiddenValue + `"`)
	}
	return hidden
}

func mask(tree any, fields []string) (found bool) {
	switch node := tree.(type) {
	case map[string]any:
		for name, value := range node {
			if slices.ContainsFunc(fields, func(f string) bool { return strings.EqualFold(f, name) }) {
				node[name], found = hiddenValue, true
			} else {
				found = mask(value, fields) || found
			}
		}
	case []any:
		for _, value := range node {
			found = mask(value, fields) || found
		}
	}
	return found
}
