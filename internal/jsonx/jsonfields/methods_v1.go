//go:build !goexperiment.jsonv2

package jsonfields

import "reflect"

func marshalsTo(reflect.Type) bool { return false }

func unmarshalsFrom(reflect.Type) bool { return false }
