package rawjson

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"reflect"
)

var rawType = reflect.TypeFor[json.RawMessage]()

// Marshal is like [json.Marshal], but copies each [json.RawMessage] in v, or in a nested struct, byte for byte.
// json.Marshal would remove a payload's white space and escape some of its characters.
func Marshal(v any) ([]byte, error) {
	raws := map[string]json.RawMessage{}
	if of := reflect.Indirect(reflect.ValueOf(v)); of.Kind() == reflect.Struct {
		p := reflect.New(of.Type())
		p.Elem().Set(of) // work on a copy, so that v keeps its payloads
		takeRaw(p.Elem(), raws)
		v = p.Interface()
	}
	text, err := json.Marshal(v)
	if err != nil {
		return nil, fmt.Errorf("encode JSON: %w", err)
	}
	for mark, raw := range raws {
		text = bytes.Replace(text, []byte(`"`+mark+`"`), raw, 1)
	}
	return text, nil
}

// takeRaw replaces each payload in v with a random placeholder, and stores the payload in raws under that placeholder.
func takeRaw(v reflect.Value, raws map[string]json.RawMessage) {
	for i := range v.NumField() {
		f := v.Field(i)
		switch {
		case f.Type() == rawType && f.Len() > 0 && json.Valid(f.Bytes()):
			mark := rand.Text()
			raws[mark] = json.RawMessage(f.Bytes())
			f.SetBytes([]byte(`"` + mark + `"`))
		case f.Kind() == reflect.Struct && f.CanSet() && f.Type().PkgPath() != "time":
			takeRaw(f, raws)
		}
	}
}
