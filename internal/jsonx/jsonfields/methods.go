package jsonfields

import (
	"encoding"
	"encoding/json"
	"reflect"
	"slices"
)

// embedOptions has the tag options that embed a field, in the encoding/json of this program. There are none before Go
// 1.27, whose package also calls more methods. Asking the package covers its experiments too.
var embedOptions = slices.DeleteFunc([]string{"embed", "inline", "unknown"}, func(option string) bool {
	probe := reflect.StructOf([]reflect.StructField{{Name: "A", Type: reflect.TypeFor[map[string]int](), Tag: reflect.StructTag(`json:",` + option + `"`)}})
	data, _ := json.Marshal(reflect.New(probe).Interface()) // an error means that the option does not embed
	return string(data) != "{}"
})

func isSecondVersion() bool { return len(embedOptions) > 0 }

// Marshals reports whether encoding/json lets a method of the type write its JSON.
func Marshals(t reflect.Type) bool {
	return t.Implements(reflect.TypeFor[json.Marshaler]()) || marshalsTo(t)
}

// Unmarshals reports whether encoding/json lets a method of the type read its JSON.
func Unmarshals(t reflect.Type) bool {
	return t.Implements(reflect.TypeFor[json.Unmarshaler]()) || unmarshalsFrom(t)
}

// MarshalsText reports whether encoding/json lets a method of the type write it as a string.
func MarshalsText(t reflect.Type) bool {
	return t.Implements(reflect.TypeFor[encoding.TextMarshaler]()) || isSecondVersion() && t.Implements(reflect.TypeFor[encoding.TextAppender]())
}

// UnmarshalsText reports whether encoding/json lets a method of the type read it from a string.
func UnmarshalsText(t reflect.Type) bool {
	return t.Implements(reflect.TypeFor[encoding.TextUnmarshaler]())
}
