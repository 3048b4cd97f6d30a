package jsonfields

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strconv"
	"strings"
)

// An IncompleteError says that decoding has left a required part of a value empty. A deploy of the reader can mend that.
type IncompleteError struct {
	// Field is a path such as lines[0].product, or "" for the whole payload. It has * for a map's key, which may be
	// personal data.
	Field string

	sealed reflect.Type // the struct at Field, if it exports no field
}

func (e *IncompleteError) Error() string {
	switch {
	case e.sealed != nil:
		return fmt.Sprintf("%s has no exported field, so it would stay empty: export its fields", e.sealed)
	case e.Field == "":
		return "the payload is null: send a value, or read it into a pointer"
	}
	return fmt.Sprintf("field %q is missing: send it, or make it optional in the reader's type with a pointer or omitempty", e.Field)
}

// IsIncomplete reports whether err wraps an [*IncompleteError].
func IsIncomplete(err error) bool { return errors.As(err, new(*IncompleteError)) }

// Unmarshal is json.Unmarshal for a payload that another program has sent. It also applies [Check].
func Unmarshal(payload []byte, into any) error {
	if err := json.Unmarshal(payload, into); err != nil {
		return err
	}
	return Check(reflect.TypeOf(into).Elem(), payload)
}

// Check returns an [*IncompleteError] if a payload lacks a required field of t. The payload must have been decoded into t,
// because Check assumes valid JSON.
//
// A field is required unless it is a pointer, or its tag has omitempty or omitzero. The fields of an embedded pointer are
// required once the payload has one of them. A nil slice or map is written as null, so null suffices for them. It does
// not for a required struct, or for a field or whole payload that is a number, a string or a bool.
// A type that decodes itself is not looked into. Each value of a repeated key must be complete.
func Check(t reflect.Type, payload []byte) error {
	s := scanner{rest: payload}
	if s.peek() == 'n' && isScalar(t) {
		return new(IncompleteError)
	}
	if err := s.check(rootPlan(t)); err != nil {
		err.Field = strings.TrimPrefix(err.Field, ".")
		return err
	}
	return nil
}

// isScalar reports whether t is a number, a string or a bool that has no decoder of its own.
func isScalar(t reflect.Type) bool {
	return (t.Kind() >= reflect.Bool && t.Kind() <= reflect.Float64 || t.Kind() == reflect.String) && !decodesItself(reflect.PointerTo(t))
}

// check consumes the next value, unless it finds a fault.
func (s *scanner) check(p *plan) *IncompleteError {
	switch next := s.peek(); {
	case p == nil:
	case next == 'n':
		s.skip()
		return p.ofNull()
	case p.kind == reflect.Pointer:
		return s.check(p.elem)
	case next == '{' && p.kind == reflect.Struct:
		return s.checkStruct(p)
	case next == '{':
		return s.checkMap(p)
	case next == '[':
		return s.checkList(p)
	}
	s.skip()
	return nil
}

func (s *scanner) checkStruct(p *plan) *IncompleteError {
	present := append(make([]bool, 0, 64), make([]bool, len(p.fields))...) // on the stack, if it fits
	for last := -1; s.more(); {
		if p.sealed != nil {
			return &IncompleteError{sealed: p.sealed}
		}
		i := p.fieldFor(s.key(), last+1)
		if i < 0 {
			s.skip()
			continue
		}
		last = i
		present[i] = true
		if f, null := &p.fields[i], s.peek() == 'n'; null && f.optional {
			s.skip()
		} else if null && isScalar(f.typ) {
			return &IncompleteError{Field: "." + f.name}
		} else if err := s.check(p.parts[i]); err != nil {
			return err.below("." + p.fields[i].name)
		}
	}
	return p.firstMissing(present)
}

func (s *scanner) checkMap(p *plan) *IncompleteError {
	for s.more() {
		s.key()
		if err := s.check(p.elem); err != nil {
			return err.below(".*")
		}
	}
	return nil
}

func (s *scanner) checkList(p *plan) *IncompleteError {
	n := 0
	for ; s.more(); n++ {
		if p.kind == reflect.Array && n >= p.length { // decoding drops it
			s.skip()
		} else if err := s.check(p.elem); err != nil {
			return err.belowItem(n)
		}
	}
	return p.ofItemsFrom(n)
}

// ofNull returns what a value lacks if decoding leaves it as it is. p may be nil.
func (p *plan) ofNull() *IncompleteError {
	switch {
	case p == nil:
		return nil
	case p.kind == reflect.Struct:
		return p.firstMissing(make([]bool, len(p.fields)))
	}
	return p.ofItemsFrom(0)
}

// ofItemsFrom returns what an array lacks if the payload has only n of its items.
func (p *plan) ofItemsFrom(n int) *IncompleteError {
	if n >= p.length {
		return nil
	}
	if err := p.elem.ofNull(); err != nil {
		return err.belowItem(n)
	}
	return nil
}

func (p *plan) firstMissing(present []bool) *IncompleteError {
	for i := range p.fields {
		f := &p.fields[i]
		if present[i] || f.optional {
			continue
		}
		required := f.pointer == nil
		for j := 0; j < len(p.fields) && !required; j++ {
			required = present[j] && p.fields[j].isBehind(f.pointer)
		}
		if required {
			return &IncompleteError{Field: "." + f.name}
		}
	}
	return nil
}

// fieldFor is [fieldFor] for a key as the payload spells it, with its quotes. Most writers keep the order of the fields, so it
// first tries the one that is expected.
func (p *plan) fieldFor(quoted []byte, expected int) int {
	key := quoted[1 : len(quoted)-1]
	if bytes.IndexByte(key, '\\') >= 0 {
		var unquoted string
		_ = json.Unmarshal(quoted, &unquoted) // it is part of valid JSON
		return fieldFor(p.fields, unquoted)
	}
	if expected < len(p.fields) && p.fields[expected].name == string(key) {
		return expected
	}
	if i, exact := p.byName[string(key)]; exact {
		return i
	}
	return foldedField(p.fields, string(key))
}

func (e *IncompleteError) below(part string) *IncompleteError {
	e.Field = part + e.Field
	return e
}

func (e *IncompleteError) belowItem(i int) *IncompleteError {
	return e.below("[" + strconv.Itoa(i) + "]")
}
