//go:build full

package admin_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
	"time"

	"jetmesh/admin/client"
	"jetmesh/internal/engine"
	"jetmesh/internal/engine/readers"
	"jetmesh/internal/jsonx/shape"
	"jetmesh/internal/natsx/kv"
)

// A form is a payload's struct: a value for each of its fields.
type form struct {
	fields   map[string]any
	optional string
}

func (f form) goType() reflect.Type {
	var fields []reflect.StructField
	for _, name := range slices.Sorted(maps.Keys(f.fields)) {
		tag := map[bool]reflect.StructTag{true: `json:",omitempty"`}[name == f.optional]
		fields = append(fields, reflect.StructField{Name: name, Type: reflect.TypeOf(f.fields[name]), Tag: tag})
	}
	return reflect.StructOf(fields)
}

func (f form) payload() string {
	data, _ := json.Marshal(f.fields)
	return string(data)
}

// empty decodes a writer's payload, and returns the reader's fields that get no value. It is "all" after an error.
func (f form) empty(writer form) (names []string) {
	v := reflect.New(f.goType())
	if json.Unmarshal([]byte(writer.payload()), v.Interface()) != nil {
		return []string{"all"}
	}
	for name := range f.fields {
		if v.Elem().FieldByName(name).IsZero() {
			names = append(names, name)
		}
	}
	return names
}

// mayLack reports whether a writer may omit a field that the reader requires.
func (f form) mayLack(writer form) bool {
	return f.fields[writer.optional] != nil && f.optional != writer.optional
}

// vary adds, removes, renames or retypes a field, or changes nothing.
func (f form) vary(r *rand.Rand) form {
	next := form{fields: maps.Clone(f.fields)}
	names := slices.Sorted(maps.Keys(f.fields))
	old, added := names[r.IntN(len(names))], string(rune('A'+r.IntN(5)))
	switch r.IntN(7) {
	case 0:
		next.fields[added] = 1
	case 1:
		if len(names) > 1 {
			delete(next.fields, old)
		}
	case 2:
		delete(next.fields, old)
		next.fields[added] = 1
	case 3:
		next.fields[old] = "text"
	}
	if r.IntN(2) == 0 && next.fields[added] != nil {
		next.optional = added
	}
	return next
}

// The oracle really decodes. Each draw has a type and consumers of its own, in one mesh.
//
//test:slow
func TestVerdictAgreesWithDecodingEverything(t *testing.T) {
	w := newContractWorld(t)
	bucket, verdicts := kv.Open(w.mesh.JetStream(), w.mesh.Names.FloorsBucket()), map[client.ContractVerdict]int{}
	for seed := range uint64(80) {
		r, eventType := rand.New(rand.NewPCG(seed, 0)), fmt.Sprint("type", seed)
		common := form{fields: map[string]any{"A": 1, "B": 1, "C": 1}}
		readerOf := func(i int, f form) shape.Reader {
			name := fmt.Sprint("reader", seed, "-", i)
			return shape.Reader{Type: eventType, Consumer: name, Subscription: name, From: shape.FromWritten, Shape: shape.OfReader(f.goType())}
		}
		writerOf := func(i int, f form) shape.File {
			return shape.File{Service: fmt.Sprint("writer", seed, "-", i), Writers: []shape.Writer{{Type: eventType, Shape: shape.OfWriter(f.goType())}}}
		}
		var deployed []form
		for i := range 1 + r.IntN(2) {
			deployed = append(deployed, form{fields: map[string]any{"A": 1, string(rune('A' + r.IntN(3))): 1}})
			reader := readerOf(i, deployed[i])
			w.must(errors.Join(engine.Of(w.mesh).Place(t.Context(), handlerOf[struct{}](reader.Consumer, eventType)),
				readers.NewBuild([]shape.Reader{reader}, nil).Store(t.Context(), bucket, reader.Subscription, true, time.Now())))
		}

		var file shape.File
		var loses, doubt bool // doubt: the evidence is not full
		if r.IntN(4) == 0 {
			next := common.vary(r)
			w.push(writerOf(0, common))
			file = writerOf(0, next)
			loses = slices.ContainsFunc(deployed, func(reader form) bool { return len(reader.empty(next)) > 0 || reader.mayLack(next) })
		} else {
			next := deployed[0].vary(r)
			file.Readers = append(file.Readers, readerOf(0, next))
			if file.Readers[0].Hash() == readerOf(0, deployed[0]).Hash() {
				continue
			}
			store := func(how string, f form, set string) {
				w.exec(`select mesh.`+how+`$1, $2, 'order', 'new', $3::text)`, readerOf(0, next).Consumer, eventType, f.payload())
				w.exec(`update mesh.outbox set aggregate_id = 'old', ` + set + ` where aggregate_id = 'new'`)
			}
			for range r.IntN(3) {
				store("write(", common.vary(r), `status = 'dispatched', created_at = now() - interval '9 days'`)
			}
			// An optional field may stay empty, unless it has taken the place of one that the payload has.
			lost := func(payload form) bool {
				renamed := slices.ContainsFunc(slices.Collect(maps.Keys(deployed[0].fields)), func(name string) bool {
					return next.fields[name] == nil && payload.fields[name] != nil
				})
				return slices.ContainsFunc(next.empty(payload), func(name string) bool {
					return name != next.optional || renamed && deployed[0].fields[name] == nil
				})
			}
			for range r.IntN(3) {
				payload := common.vary(r)
				store([]string{"write(", "schedule(now() + '1 day', "}[r.IntN(2)], payload, `created_at = now() - interval '20 days'`)
				loses = loses || lost(payload)
			}
			switch writer := common.vary(r); r.IntN(4) {
			case 0: // it is undeclared, and has just written
				store("write(", writer, `status = 'dispatched'`)
				loses = loses || lost(writer)
				doubt = len(next.empty(writer)) > 0
			default:
				for i, writer := range []form{writer, common.vary(r)}[:1+r.IntN(2)] {
					w.push(writerOf(i, writer))
					loses = loses || len(next.empty(writer)) > 0 || next.mayLack(writer)
				}
			}
		}

		body, _ := json.Marshal(checking(file))
		check := decoded[client.ContractCheck](w.server, "POST", "/contracts/check", string(body))
		verdicts[check.Verdict]++
		if loses != (check.Verdict == client.ContractBreaks) || !loses && !doubt && check.Verdict != client.ContractSafe {
			t.Errorf("seed %d: decoding loses a field: %t, but got %+v for %s", seed, loses, check, body)
		}
	}
	if verdicts[client.ContractSafe] < 10 || verdicts[client.ContractBreaks] < 10 {
		t.Errorf("got the verdicts %v, want at least 10 of each kind", verdicts)
	}
}
