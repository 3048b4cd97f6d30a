package jsonfields

import (
	"encoding/json"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"
	"unicode"
)

// A field is a struct field that encoding/json knows, possibly promoted from an embedded struct.
type field struct {
	name      string
	typ       reflect.Type
	index     []int // the field's path, as for reflect.Type.FieldByIndex
	pointer   []int // the path of the innermost embedded pointer that it is behind, if any
	tagged    bool
	optional  bool
	otherKeys bool // see Field
}

var fieldCache sync.Map // caches the []field of each reflect.Type

// fieldsOf lists a struct's fields in declaration order.
func fieldsOf(t reflect.Type) []field {
	if known, ok := fieldCache.Load(t); ok {
		return known.([]field)
	}
	all := declaredFields(t)
	var visible []field
	for i, f := range all {
		hidden := false
		for j, other := range all {
			hidden = hidden || i != j && other.hides(f)
		}
		if !hidden {
			visible = append(visible, f)
		}
	}
	slices.SortFunc(visible, func(a, b field) int { return slices.Compare(a.index, b.index) })
	fieldCache.Store(t, visible)
	return visible
}

// hides applies the rule for equal names: the shallower field wins, then the tagged one. In a tie both lose.
func (f field) hides(other field) bool {
	if len(f.index) != len(other.index) {
		return f.name == other.name && len(f.index) < len(other.index)
	}
	return f.name == other.name && (f.tagged || !other.tagged)
}

// isBehind reports whether f is promoted through the embedded field with a path.
func (f field) isBehind(path []int) bool {
	return len(f.index) > len(path) && slices.Equal(f.index[:len(path)], path)
}

// declaredFields lists the fields of a struct and of its embedded structs, level by level.
func declaredFields(t reflect.Type) (all []field) {
	type embedded struct {
		typ        reflect.Type
		index      []int
		pointer    []int
		unsettable bool // behind an unexported embedded pointer, which decoding cannot allocate
	}
	visited := map[reflect.Type]bool{}
	for level := []embedded{{typ: t}}; len(level) > 0; {
		var next []embedded
		for i, s := range level {
			if visited[s.typ] {
				continue
			}
			visited[s.typ] = true
			twice := slices.ContainsFunc(level[i+1:], func(other embedded) bool { return other.typ == s.typ })
			for sf := range s.typ.Fields() {
				inner := sf.Type
				if inner.Kind() == reflect.Pointer {
					inner = inner.Elem()
				}
				embeds := sf.Anonymous && inner.Kind() == reflect.Struct
				tag := sf.Tag.Get("json")
				if tag == "-" || !sf.IsExported() && !embeds {
					continue
				}
				options := strings.Split(tag, ",")
				name := nameOf(options[0])
				f := field{name: sf.Name, typ: sf.Type, index: slices.Concat(s.index, sf.Index), pointer: s.pointer, tagged: name != ""}
				unsettable := s.unsettable || !sf.IsExported() && inner != sf.Type
				inlined := !f.tagged && slices.ContainsFunc(options[1:], func(o string) bool { return slices.Contains(embedOptions, o) })
				switch {
				case f.tagged:
					f.name = name
				case embeds || inlined && inner.Kind() == reflect.Struct:
					if inner != sf.Type {
						f.pointer = f.index
					}
					next = append(next, embedded{inner, f.index, f.pointer, unsettable})
					continue
				case inlined && (inner.Kind() == reflect.Map || inner == reflect.TypeFor[json.RawMessage]()):
					// No key has this name.
					f.name = "\x00" + sf.Name
					f.otherKeys = true
				}
				f.otherKeys = f.otherKeys || isSecondVersion() && slices.ContainsFunc(options[1:], func(o string) bool { return strings.HasPrefix(o, "case:") })
				f.optional = unsettable || f.otherKeys || sf.Type.Kind() == reflect.Pointer ||
					slices.Contains(options[1:], "omitempty") || slices.Contains(options[1:], "omitzero")
				all = append(all, f)
				if twice {
					all = append(all, f) // a struct embedded twice at one level: the duplicates hide each other
				}
			}
		}
		level = next
	}
	return all
}

// nameOf returns the key for the name in a tag, or "" if encoding/json ignores that name. Its releases differ in what they
// make of unusual characters, so it is asked.
func nameOf(tagged string) string {
	if !strings.ContainsFunc(tagged, func(r rune) bool {
		return !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune("_-.", r)
	}) {
		return tagged
	}
	probe := reflect.StructOf([]reflect.StructField{{Name: "Untagged", Type: reflect.TypeFor[int](), Tag: reflect.StructTag("json:" + strconv.Quote(tagged+","))}})
	var keys map[string]int
	if data, err := json.Marshal(reflect.New(probe).Interface()); err == nil && json.Unmarshal(data, &keys) == nil {
		delete(keys, "Untagged")
		for key := range keys {
			return key
		}
	}
	return ""
}

// fieldFor returns the index of the field that a key sets, or -1. An exact match wins.
func fieldFor(fields []field, key string) int {
	if i := slices.IndexFunc(fields, func(f field) bool { return f.name == key }); i >= 0 {
		return i
	}
	return foldedField(fields, key)
}

// foldedField returns the index of the first case-insensitive match, or -1. Since Go 1.27 that is the first of the least
// embedded ones.
func foldedField(fields []field, key string) int {
	found := -1
	for i, f := range fields {
		if strings.EqualFold(f.name, key) && (found < 0 || isSecondVersion() && len(f.index) < len(fields[found].index)) {
			found = i
		}
	}
	return found
}

// isOpaque reports whether a type has no fields to look for: it is a scalar or an interface, or it decodes itself.
func isOpaque(t reflect.Type) bool {
	switch t.Kind() {
	case reflect.Pointer:
		return decodesItself(t)
	case reflect.Struct, reflect.Slice, reflect.Array, reflect.Map:
		return t.Name() != "" && decodesItself(reflect.PointerTo(t))
	}
	return true
}

func decodesItself(pointer reflect.Type) bool { return Unmarshals(pointer) || UnmarshalsText(pointer) }
