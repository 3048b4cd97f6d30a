//go:build goexperiment.jsonv2

package jsonfields

import (
	"encoding/json/v2"
	"reflect"
)

func marshalsTo(t reflect.Type) bool { return t.Implements(reflect.TypeFor[json.MarshalerTo]()) }

func unmarshalsFrom(t reflect.Type) bool {
	return t.Implements(reflect.TypeFor[json.UnmarshalerFrom]())
}
