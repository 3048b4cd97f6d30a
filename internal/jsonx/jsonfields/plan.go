package jsonfields

import (
	"reflect"
	"sync"
)

// A plan holds what [Check] needs to know of a type, so that a payload costs no reflection. A type without fields to look
// for has a nil plan.
type plan struct {
	kind   reflect.Kind
	elem   *plan // of a pointer, a list or a map
	length int   // of an array

	fields []field
	parts  []*plan // of each field
	byName map[string]int
	sealed reflect.Type // set if the struct has fields, but exports none
}

var planCache sync.Map // caches the *plan of each payload's reflect.Type

func rootPlan(t reflect.Type) *plan {
	if known, ok := planCache.Load(t); ok {
		return known.(*plan)
	}
	var p *plan
	if !decodesItself(reflect.PointerTo(t)) { // decoding gets a pointer, so it finds the method of an unnamed struct too
		p = planOf(t, map[reflect.Type]*plan{})
	}
	planCache.Store(t, p)
	return p
}

// planOf returns a type's plan. begun ends the descent into a recursive type.
func planOf(t reflect.Type, begun map[reflect.Type]*plan) *plan {
	if p, ok := begun[t]; ok || isOpaque(t) {
		return p
	}
	p := &plan{kind: t.Kind()}
	begun[t] = p
	if p.kind == reflect.Struct {
		p.addFields(t, begun)
		return p
	}
	if p.kind == reflect.Array {
		p.length = t.Len()
	}
	p.elem = planOf(t.Elem(), begun)
	if p.elem == nil {
		begun[t] = nil
	}
	return begun[t]
}

func (p *plan) addFields(t reflect.Type, begun map[reflect.Type]*plan) {
	p.fields = fieldsOf(t)
	p.byName = map[string]int{}
	for i, f := range p.fields {
		p.parts = append(p.parts, planOf(f.typ, begun))
		p.byName[f.name] = i
	}
	if len(p.fields) == 0 && Unexported(t) != "" {
		p.sealed = t
	}
}
