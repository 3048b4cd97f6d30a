package flow

import (
	"cmp"
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
)

// convert returns the result of Convert as JSON. decoded has those stored fields that S can read.
//
// A Convert outlives its deploy, so a later change of S runs it on data that it was not written for. It then copies an
// absent old field over the new one. A Convert that clears a field on purpose leaves data of the current shape alone.
func (d Definition[S]) convert(stored json.RawMessage, decoded S) (json.RawMessage, error) {
	converted, err := d.Convert(stored)
	if err != nil {
		return nil, err
	}
	if field := emptiedField(reflect.ValueOf(&decoded), reflect.ValueOf(&converted), ""); field != "" && !d.keepsCurrent(decoded) {
		return nil, fmt.Errorf("the definition's Convert empties the stored field %q: let it keep that value, and copy an old field only if it is set",
			strings.TrimPrefix(field, "."))
	}
	return json.Marshal(&converted)
}

// keepsCurrent reports whether Convert accepts data that needs no conversion, and empties none of its fields.
func (d Definition[S]) keepsCurrent(data S) bool {
	defer catch(new(error))
	current, err := json.Marshal(&data)
	if err != nil {
		return false
	}
	converted, err := d.Convert(current)
	return err == nil && emptiedField(reflect.ValueOf(&data), reflect.ValueOf(&converted), "") == ""
}

// emptiedField returns the path of a field that has a value before, and none after. It returns "" if there is none.
func emptiedField(before, after reflect.Value, path string) string {
	if isEmpty(before) {
		return ""
	}
	if field := emptiedPart(before, after, path); field != "" {
		return field
	}
	if isEmpty(after) && !encodeAlike(before, after) {
		return cmp.Or(path, "*")
	}
	return ""
}

func emptiedPart(before, after reflect.Value, path string) (field string) {
	switch before.Kind() {
	case reflect.Pointer:
		if !after.IsNil() {
			field = emptiedField(before.Elem(), after.Elem(), path)
		}
	case reflect.Struct:
		for i := 0; field == "" && i < before.NumField(); i++ {
			f := before.Type().Field(i)
			name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
			switch {
			case !isStored(f):
			case f.Anonymous && name == "":
				field = emptiedField(before.Field(i), after.Field(i), path)
			default:
				field = emptiedField(before.Field(i), after.Field(i), path+"."+cmp.Or(name, f.Name))
			}
		}
	case reflect.Slice, reflect.Array:
		// Lists of different lengths have no items that correspond. A byte is no field.
		sameItems := before.Len() == after.Len() && before.Type().Elem().Kind() != reflect.Uint8
		for i := 0; field == "" && sameItems && i < before.Len(); i++ {
			field = emptiedField(before.Index(i), after.Index(i), path+"[]")
		}
	case reflect.Map:
		for entry := before.MapRange(); field == "" && entry.Next(); {
			if kept := after.MapIndex(entry.Key()); kept.IsValid() {
				field = emptiedField(entry.Value(), kept, path+".*") // a key may be personal data
			}
		}
	}
	return field
}

func isEmpty(v reflect.Value) bool {
	switch v.Kind() {
	case reflect.Pointer:
		return v.IsNil() || isEmpty(v.Elem())
	case reflect.Slice, reflect.Map:
		return v.Len() == 0
	case reflect.Struct:
		for f, value := range v.Fields() {
			if !value.IsZero() && (!isStored(f) || !isEmpty(value)) {
				return false
			}
		}
		return true
	}
	return v.IsZero()
}

func isStored(f reflect.StructField) bool {
	return (f.IsExported() || f.Anonymous) && f.Tag.Get("json") != "-"
}

// encodeAlike recognizes a zero that is not its type's zero value, as a decoded decimal may be.
func encodeAlike(a, b reflect.Value) bool {
	if !a.CanInterface() {
		return true // an unexported embedded struct, whose fields were compared
	}
	if a.CanAddr() && b.CanAddr() { // MarshalJSON may need a pointer
		a = a.Addr()
		b = b.Addr()
	}
	first, _ := json.Marshal(a.Interface()) // an error leaves nil, which differs from any JSON
	second, _ := json.Marshal(b.Interface())
	return string(first) == string(second)
}
