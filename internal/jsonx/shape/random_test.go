package shape_test

import (
	"encoding/json"
	"fmt"
	"math"
	"math/rand/v2"
	"reflect"
	"testing"
	"time"

	"github.com/google/uuid"
)

// Recursive types cannot be made at run time.
type (
	tree struct {
		Value int32  `json:"value"`
		Kids  []tree `json:"kids"`
	}
	wideTree struct {
		Value int64       `json:"VALUE"`
		Kids  []*wideTree `json:"kids,omitempty"`
	}
	textTree struct {
		Value string     `json:"value"`
		Kids  []textTree `json:"kids"`
	}
)

// A level encodes itself as text.
type level int

func (l level) MarshalText() ([]byte, error)     { return fmt.Appendf(nil, "%d", int(l)), nil }
func (l *level) UnmarshalText(text []byte) error { *l = level(len(text)); return nil }

// families has the types of leaves. A mutation mostly stays in the family, where the close calls are.
var families = [][]any{
	{int8(0), int32(0), 0, uint8(0), uint32(0), uint64(0), float32(0), 0.0, json.Number("")},
	{int16(0), int64(0), false, "", json.Number("")},
	{"", time.Time{}, uuid.UUID{}, []byte{}, [2]uint8{}},
	{tree{}, wideTree{}, textTree{}},
	{"", false, 0, 0.0, level(0), json.RawMessage{}},
}

// A plan describes a type.
type plan struct {
	kind   reflect.Kind // Invalid for a leaf
	family int
	leaf   reflect.Type // or a map's key
	elem   *plan
	fields []fieldPlan
}

type fieldPlan struct {
	name, options string
	embedded      bool
	typ           plan
}

func pick[T any](rng *rand.Rand, from ...T) T { return from[rng.IntN(len(from))] }

func randomKey(rng *rand.Rand) reflect.Type {
	return reflect.TypeOf(pick[any](rng, "", "", 0, uint8(0)))
}

func randomType(rng *rand.Rand, depth int) plan {
	if depth == 0 || rng.IntN(2) == 0 {
		family := rng.IntN(len(families))
		return plan{family: family, leaf: reflect.TypeOf(pick(rng, families[family]...))}
	}
	kind := pick(rng, reflect.Struct, reflect.Struct, reflect.Pointer, reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map)
	if kind == reflect.Struct {
		return randomStruct(rng, depth-1)
	}
	return plan{kind: kind, leaf: randomKey(rng), elem: new(randomType(rng, depth-1))}
}

func randomStruct(rng *rand.Rand, depth int) plan {
	p := plan{kind: reflect.Struct}
	for range 1 + rng.IntN(3) {
		p.fields = append(p.fields, randomField(rng, depth))
	}
	return p
}

func randomField(rng *rand.Rand, depth int) fieldPlan {
	f := fieldPlan{name: randomName(rng), options: randomOptions(rng), typ: randomType(rng, depth)}
	if depth > 0 && rng.IntN(6) == 0 {
		f.embedded = true
		f.name = pick(rng, "", "", "", "a")
		f.typ = randomStruct(rng, depth-1)
		if rng.IntN(2) == 0 {
			f.typ = plan{kind: reflect.Pointer, elem: new(f.typ)}
		}
	}
	return f
}

// randomName has the Kelvin sign, which folds to k, and the name of an untagged field.
func randomName(rng *rand.Rand) string {
	return pick(rng, "", "", "a", "A", "b", "c", "d", "e", "k", "\u212a", "F0", "f1", "-")
}

func randomOptions(rng *rand.Rand) string {
	return pick(rng, "", "", "", ",omitempty", ",omitzero", ",string", ",string,omitempty")
}

func (p plan) mutated(rng *rand.Rand) plan {
	switch n := rng.IntN(40); {
	case n == 0 && p.kind != reflect.Struct:
		return randomType(rng, 1)
	case n < 3:
		return plan{kind: reflect.Pointer, elem: new(p.mutated(rng))}
	case n < 15 && p.kind == reflect.Invalid:
		p.leaf = reflect.TypeOf(pick(rng, families[p.family]...))
	case n < 15 && p.kind == reflect.Pointer:
		return p.elem.mutated(rng)
	case n < 15 && p.kind == reflect.Map:
		p.leaf = randomKey(rng)
	case n < 15 && p.elem != nil:
		p.kind = pick(rng, reflect.Slice, reflect.Array)
	}
	if p.elem != nil {
		p.elem = new(p.elem.mutated(rng))
	}
	fields := p.fields
	p.fields = nil
	for _, f := range fields {
		f.typ = f.typ.mutated(rng)
		switch rng.IntN(20) {
		case 0:
			continue
		case 1:
			f.name = randomName(rng)
		case 2, 3:
			f.options = randomOptions(rng)
		case 4:
			p.fields = append(p.fields, randomField(rng, 1))
		}
		p.fields = append(p.fields, f)
	}
	return p
}

func (p plan) build() reflect.Type {
	switch p.kind {
	case reflect.Invalid:
		return p.leaf
	case reflect.Pointer:
		return reflect.PointerTo(p.elem.build())
	case reflect.Slice:
		return reflect.SliceOf(p.elem.build())
	case reflect.Array:
		return reflect.ArrayOf(2, p.elem.build())
	case reflect.Map:
		return reflect.MapOf(p.leaf, p.elem.build())
	}
	var fields []reflect.StructField
	for i, f := range p.fields {
		embeds := f.embedded && (f.typ.kind == reflect.Struct || f.typ.kind == reflect.Pointer && f.typ.elem.kind == reflect.Struct)
		fields = append(fields, reflect.StructField{Name: fmt.Sprint("F", i), Type: f.typ.build(), Anonymous: embeds,
			Tag: reflect.StructTag(`json:"` + f.name + f.options + `"`)})
	}
	// Z shows whether the struct was decoded at all.
	return reflect.StructOf(append(fields, reflect.StructField{Name: "Z", Type: reflect.TypeFor[bool]()}))
}

// A sample is a value with extreme numbers down to a depth, and zero values below it.
type sample struct {
	depth    int
	negative bool
	marked   bool // the last structs have Z, so that omitzero keeps them
}

const full = 99

func samples() []sample {
	all := []sample{{depth: full}, {depth: full, negative: true}}
	for depth := range 7 {
		all = append(all, sample{depth: depth}, sample{depth: depth, marked: true})
	}
	return all
}

func (s sample) encode(t *testing.T, typ reflect.Type) []byte {
	v := reflect.New(typ)
	s.fill(v.Elem(), s.depth, 0)
	return marshal(t, v.Interface())
}

func (s sample) fill(v reflect.Value, depth, trees int) {
	t := v.Type()
	switch v.Interface().(type) {
	case tree, wideTree, textTree:
		trees++
	}
	if depth == 0 || trees == 2 && t.Kind() == reflect.Slice {
		return
	}
	for _, special := range []any{time.Unix(1e9, 0).UTC(), json.Number("1.5e300"), json.RawMessage(`"raw"`)} {
		if t == reflect.TypeOf(special) {
			v.Set(reflect.ValueOf(special))
			return
		}
	}
	switch kind := t.Kind(); {
	case kind == reflect.Bool:
		v.SetBool(true)
	case kind == reflect.String:
		v.SetString("#text")
	case v.CanInt() && s.negative:
		v.SetInt(-1 << (t.Bits() - 1))
	case v.CanInt():
		v.SetInt(1<<(t.Bits()-1) - 1)
	case v.CanUint():
		v.SetUint(math.MaxUint64 >> (64 - t.Bits()))
	case kind == reflect.Float32:
		v.SetFloat(0.5)
	case kind == reflect.Float64:
		v.SetFloat(math.MaxFloat64)
	case kind == reflect.Pointer:
		v.Set(reflect.New(t.Elem()))
		s.fill(v.Elem(), depth-1, trees)
	case kind == reflect.Map:
		key, value := reflect.New(t.Key()).Elem(), reflect.New(t.Elem()).Elem()
		s.fill(key, 1, 0)
		s.fill(value, depth-1, trees)
		v.Set(reflect.MakeMap(t))
		v.SetMapIndex(key, value)
	case kind == reflect.Struct:
		for _, field := range v.Fields() {
			s.fill(field, depth-1, trees)
		}
		if s.marked && t.Name() == "" {
			v.Field(t.NumField() - 1).SetBool(true)
		}
	default:
		if kind == reflect.Slice {
			v.Set(reflect.MakeSlice(t, 1, 1))
		}
		for i := range v.Len() {
			s.fill(v.Index(i), depth-1, trees)
		}
	}
}
