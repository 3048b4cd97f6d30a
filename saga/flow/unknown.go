package flow

import (
	"encoding/json"
	"strings"
)

// keepUnknown returns changed plus the stored fields that the Go type does not know. During a deploy, these fields
// belong to the other version of the type. known is stored after decoding and encoding it again, and changed is the
// same value after Apply.
func keepUnknown(stored, known, changed json.RawMessage) json.RawMessage {
	if string(stored) == string(known) {
		return changed
	}
	if changed[0] == '[' {
		return keepUnknownOfItems(stored, known, changed)
	}
	var was, kept, now map[string]json.RawMessage
	if json.Unmarshal(stored, &was) != nil || json.Unmarshal(known, &kept) != nil || json.Unmarshal(changed, &now) != nil || now == nil {
		return changed
	}
	for name, value := range was {
		switch name := spelling(name, kept, now); {
		case kept[name] == nil && now[name] == nil:
			now[name] = value
		case kept[name] != nil && now[name] != nil:
			now[name] = keepUnknown(value, kept[name], now[name])
		}
	}
	merged, _ := json.Marshal(now) // every value has just been parsed
	return merged
}

// keepUnknownOfItems is keepUnknown for arrays. An item that Apply has left alone keeps its fields wherever it has moved. A
// changed item keeps them if the array has the same length, and the item that was in its place is gone.
func keepUnknownOfItems(stored, known, changed json.RawMessage) json.RawMessage {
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
		now[to] = keepUnknown(was[from], kept[from], now[to])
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
