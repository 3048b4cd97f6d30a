package jsonfields_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"

	"jetmesh/internal/jsonx/jsonfields"
)

// A probe is a field that knows whether decoding reached it.
type probe struct{ set bool }

func (p *probe) UnmarshalJSON([]byte) error { p.set = true; return nil }

func (p probe) MarshalJSON() ([]byte, error) {
	if p.set {
		return []byte(`"set"`), nil
	}
	return []byte(`"unset"`), nil
}

type generator struct {
	*rand.Rand
	structs int
	repeats bool // payloads may repeat a key
}

func pick[T any](g *generator, from ...T) T { return from[g.IntN(len(from))] }

func (g *generator) count(n int) int {
	if g.repeats {
		return n
	}
	return min(n, 1)
}

// structType has few names, so that they collide. To let a decoded value show all that its payload lacked, each struct has a required
// probe of its own, and fields that can be nil are optional.
func (g *generator) structType(depth int) reflect.Type {
	g.structs++
	fields := []reflect.StructField{{Name: fmt.Sprint("Own", g.structs), Type: reflect.TypeFor[probe]()}}
	for _, i := range g.Perm(4)[:g.IntN(4)] {
		f := reflect.StructField{Name: []string{"Ks", "KS", "A", "B"}[i], Type: reflect.TypeFor[probe]()}
		tag := pick(g, "", "", "", "ks", "Ks", "A", "é", "-", "-,", "a'b")
		switch kind := g.IntN(8); {
		case depth == 0 || kind < 2:
			tag += pick(g, "", "", ",omitzero")
		case kind < 4:
			f.Type = g.structType(depth - 1)
			f.Anonymous = true
			tag = pick(g, "", "", "", tag)
			if tag == "" && g.IntN(3) == 0 {
				f.Type = reflect.PointerTo(f.Type)
			}
		case kind == 4:
			f.Type = g.structType(depth - 1)
			f.Type = pick(g, f.Type, reflect.ArrayOf(2, f.Type))
		default:
			f.Type = g.container(g.structType(depth - 1))
			tag += ",omitzero"
		}
		f.Tag = reflect.StructTag(`json:"` + tag + `"`)
		fields = append(fields, f)
	}
	return reflect.StructOf(fields)
}

func (g *generator) container(t reflect.Type) reflect.Type {
	if g.IntN(4) == 0 {
		t = g.container(t)
	}
	return pick(g, reflect.PointerTo(t), reflect.SliceOf(t), reflect.MapOf(reflect.TypeFor[string](), t), reflect.MapOf(reflect.TypeFor[int](), t))
}

func (g *generator) payload(t reflect.Type) string {
	var parts []string
	switch {
	case g.IntN(15) == 0:
		return "null"
	case t == reflect.TypeFor[probe]():
		return pick(g, `1e999`, `"}"`, `{"a":[{}]}`, "\"\xe9\"")
	case t.Kind() == reflect.Pointer:
		return g.payload(t.Elem())
	case t.Kind() == reflect.Struct:
		parts = g.members(t)
		g.Shuffle(len(parts), func(i, j int) { parts[i], parts[j] = parts[j], parts[i] })
	case t.Kind() == reflect.Map:
		for range g.count(g.IntN(3)) {
			parts = append(parts, pick(g, `"1":`, `"01":`, `"\u0031":`)+g.payload(t.Elem()))
		}
	default:
		for range pick(g, 0, 1, 2, 2, 2, 3) {
			parts = append(parts, g.payload(t.Elem()))
		}
		return "[" + strings.Join(parts, ",") + "]"
	}
	return "{" + strings.Join(parts, " , ") + "}"
}

func (g *generator) members(t reflect.Type) (members []string) {
	for f := range t.Fields() {
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		if name == "" || name == "a'b" {
			name = f.Name
			if f.Anonymous {
				if f.Type.Kind() == reflect.Pointer {
					f.Type = f.Type.Elem()
				}
				members = append(members, g.members(f.Type)...)
				continue
			}
		}
		for range g.count(pick(g, 0, 1, 1, 1, 1, 1, 1, 2, 2, 3)) {
			key := pick(g, name, name, name, strings.ToLower(name), strings.ToUpper(name),
				strings.NewReplacer("K", `\u212a`, "s", "ſ", "A", `\u0041`, "é", `\u00c9`).Replace(name))
			members = append(members, `"`+key+`":`+g.payload(f.Type))
		}
	}
	return members
}

// repeatsKey reports whether an object in the next value has two keys that may set one field or entry.
func repeatsKey(d *json.Decoder) (repeats bool) {
	token, _ := d.Token()
	if _, opens := token.(json.Delim); !opens {
		return false
	}
	var keys []string
	for d.More() {
		if token == json.Delim('{') {
			key, _ := d.Token()
			name := strings.TrimPrefix(key.(string), "0")
			repeats = repeats || slices.ContainsFunc(keys, func(other string) bool { return strings.EqualFold(other, name) })
			keys = append(keys, name)
		}
		repeats = repeatsKey(d) || repeats
	}
	_, _ = d.Token()
	return repeats
}

// encoding/json is the judge: a payload lacks a field if its decoded value, encoded again, shows a probe that was not set.
// Decoding merges the values of a repeated key, whereas Check wants each of them complete.
func TestCheckAgreesWithDecodingOfRandomTypes(t *testing.T) {
	t.Parallel()
	verdicts := map[bool]int{}
	for seed := range uint64(600) {
		g := &generator{Rand: rand.New(rand.NewPCG(seed, 0)), repeats: seed%2 == 0}
		typ := g.structType(1 + g.IntN(3))
		for range 15 {
			payload, into := []byte(g.payload(typ)), reflect.New(typ)
			if json.Unmarshal(payload, into.Interface()) != nil {
				continue // a key has hit a field of another type
			}
			decoded, err := json.Marshal(into.Interface())
			if err != nil {
				t.Fatal(err)
			}
			lacks := bytes.Contains(decoded, []byte("unset"))
			tokens := json.NewDecoder(bytes.NewReader(payload))
			tokens.UseNumber()
			if !lacks && repeatsKey(tokens) {
				continue
			}
			verdicts[lacks]++
			if err := jsonfields.Check(typ, payload); (err != nil) != lacks {
				t.Fatalf("seed %d: got %v, want a missing field: %v\ntype    %s\npayload %s\ndecoded %s", seed, err, lacks, typ, payload, decoded)
			}
		}
	}
	if verdicts[true] < 1000 || verdicts[false] < 1000 {
		t.Errorf("%d cases lack a field and %d do not, want at least 1000 of each", verdicts[true], verdicts[false])
	}
}
