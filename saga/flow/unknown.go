package flow

import (
	"encoding/json"
	"maps"
	"reflect"
	"slices"
	"strings"

	"jetmesh/internal/jsonx/jsonfields"
)

// keepUnknown returns changed plus the stored fields that the Go type does not know. During a deploy, these fields
// belong to the other version of the type. known is stored after decoding and encoding it again, and changed is the
// same value after Apply.
//
// It leaves out a field that would change the decoded value, such as a former name that an UnmarshalJSON still reads.
func keepUnknown[S any](stored, known, changed json.RawMessage) json.RawMessage {
	fields := unknownFields{}
	result := fields.merge("", stored, known, changed)
	// Each trial decodes all the data, so try many fields at once, and halve the groups that fail.
	var try func(paths []string)
	try = func(paths []string) {
		trial := maps.Clone(fields)
		for _, path := range paths {
			trial[path] = true
		}
		switch merged := trial.merge("", stored, known, changed); {
		case decodesLike[S](merged, changed):
			fields, result = trial, merged
		case len(paths) > 1:
			try(paths[:len(paths)/2])
			try(paths[len(paths)/2:])
		}
	}
	if len(fields) > 0 {
		try(slices.Sorted(maps.Keys(fields)))
	}
	return result
}

// decodesLike reports whether merged holds the value that changed encodes.
func decodesLike[S any](merged, changed json.RawMessage) bool {
	got, err := decodeData[S](merged)
	if err != nil {
		return false
	}
	if encoded, _ := json.Marshal(&got); string(encoded) == string(changed) { // an error leaves nil
		return true
	}
	want, err := decodeData[S](changed)
	return err != nil || storeAlike(reflect.ValueOf(&got), reflect.ValueOf(&want))
}

// storeAlike compares two decoded values, and then their stored parts. One part's encoding may vary, while another part
// has state that is not encoded.
func storeAlike(a, b reflect.Value) bool {
	if a.CanInterface() && (reflect.DeepEqual(a.Interface(), b.Interface()) || encodeAlike(a, b)) {
		return true
	}
	if t := reflect.PointerTo(a.Type()); jsonfields.Marshals(t) || jsonfields.MarshalsText(t) { // its fields say nothing
		return false
	}
	alike := false
	switch a.Kind() {
	case reflect.Pointer:
		alike = a.IsNil() == b.IsNil() && (a.IsNil() || storeAlike(a.Elem(), b.Elem()))
	case reflect.Struct:
		alike = true
		for i := 0; alike && i < a.NumField(); i++ {
			alike = !isStored(a.Type().Field(i)) || storeAlike(a.Field(i), b.Field(i))
		}
	case reflect.Slice, reflect.Array:
		alike = a.Len() == b.Len()
		for i := 0; alike && i < a.Len(); i++ {
			alike = storeAlike(a.Index(i), b.Index(i))
		}
	case reflect.Map:
		alike = a.Len() == b.Len()
		for entry := a.MapRange(); alike && entry.Next(); {
			other := b.MapIndex(entry.Key())
			alike = other.IsValid() && storeAlike(entry.Value(), other)
		}
	}
	return alike
}

// unknownFields says for the path of each unknown field whether to keep it. The items of an array share their paths.
type unknownFields map[string]bool

// merge returns changed plus the fields to keep. It adds the other unknown fields to u.
func (u unknownFields) merge(path string, stored, known, changed json.RawMessage) json.RawMessage {
	if string(stored) == string(known) {
		return changed
	}
	if changed[0] == '[' {
		return u.mergeItems(path, stored, known, changed)
	}
	var was, kept, now map[string]json.RawMessage
	if json.Unmarshal(stored, &was) != nil || json.Unmarshal(known, &kept) != nil || json.Unmarshal(changed, &now) != nil || now == nil {
		return changed
	}
	for name, value := range was {
		field := path + "." + name
		switch name := spelling(name, kept, now); {
		case kept[name] == nil && now[name] == nil && u[field]:
			now[name] = value
		case kept[name] == nil && now[name] == nil:
			u[field] = false
		case kept[name] != nil && now[name] != nil:
			now[name] = u.merge(field, value, kept[name], now[name])
		}
	}
	merged, _ := json.Marshal(now) // every value has just been parsed
	return merged
}

// mergeItems is merge for arrays. An item that Apply has left alone keeps its fields wherever it has moved. A
// changed item keeps them if the array has the same length, and the item that was in its place is gone.
func (u unknownFields) mergeItems(path string, stored, known, changed json.RawMessage) json.RawMessage {
	var was, kept, now []json.RawMessage
	if json.Unmarshal(stored, &was) != nil || json.Unmarshal(known, &kept) != nil || json.Unmarshal(changed, &now) != nil || len(was) != len(kept) {
		return changed
	}
	places := map[string][]int{}
	for i, item := range kept {
		places[string(item)] = append(places[string(item)], i)
	}
	taken := make([]bool, len(kept))
	keep := func(to, from int) {
		now[to] = u.merge(path, was[from], kept[from], now[to])
		taken[from] = true
	}
	var moved, edited []int
	for i, item := range now {
		if len(now) == len(kept) && string(item) == string(kept[i]) {
			keep(i, i)
		} else {
			moved = append(moved, i)
		}
	}
	for _, i := range moved {
		item := string(now[i])
		for len(places[item]) > 0 && taken[places[item][0]] {
			places[item] = places[item][1:]
		}
		if len(places[item]) > 0 {
			keep(i, places[item][0])
		} else {
			edited = append(edited, i)
		}
	}
	for _, i := range edited {
		if len(now) == len(kept) && !taken[i] {
			keep(i, i)
		}
	}
	merged, _ := json.Marshal(now) // every item has just been parsed
	return merged
}

// spelling returns a stored field's name as the objects spell it, which may differ in letter case. Decoding ignores
// case, so if the old value were kept under the other spelling, it could overwrite the new value.
func spelling(name string, objects ...map[string]json.RawMessage) string {
	for _, object := range objects {
		if object[name] != nil {
			return name
		}
		for other := range object {
			if strings.EqualFold(name, other) {
				return other
			}
		}
	}
	return name
}
