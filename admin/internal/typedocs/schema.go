package typedocs

import (
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"jetmesh/internal/jsonx/shape"
)

type object = map[string]any

const partialSchema = "The fields that are known to be read. A payload may have others, or lack some."

// schema returns the type's JSON Schema in draft 7, or nil if no shape is known.
func (t *usage) schema() json.RawMessage {
	shapes, partial := t.written, len(t.written) == 0
	if partial {
		for _, r := range t.readers {
			if !r.converts {
				shapes = append(shapes, r.shape)
			}
		}
	}
	var all object
	definitions := object{}
	for i, s := range distinctShapes(shapes) {
		var root object
		_ = json.Unmarshal(s.JSON(), &root) // a shape is an object
		prefix := "s" + strconv.Itoa(i+1)
		tidy(root, prefix, partial)
		for name, definition := range child(root, "$defs") {
			definitions[prefix+name] = definition
		}
		delete(root, "$defs")
		if ref, is := root["$ref"].(string); is { // draft 7 ignores the siblings of a $ref, definitions included
			root = maps.Clone(child(definitions, strings.TrimPrefix(ref, "#/definitions/")))
		}
		if len(root) > 0 { // a type that decodes itself says nothing
			all = merge(all, root)
		}
	}
	if all == nil {
		return nil
	}
	if len(definitions) > 0 {
		all["definitions"] = definitions
	}
	if partial {
		all["description"] = partialSchema
	}
	data, _ := json.Marshal(all) // decoded JSON encodes
	return data
}

// distinctShapes orders shapes by their content, so that a schema does not depend on the names of its readers.
func distinctShapes(shapes []shape.Shape) (distinct []shape.Shape) {
	byHash := map[string]shape.Shape{}
	for _, s := range shapes {
		byHash[s.Hash()] = s
	}
	for _, hash := range slices.Sorted(maps.Keys(byHash)) {
		distinct = append(distinct, byHash[hash])
	}
	return distinct
}

func child(o object, key string) object {
	c, _ := o[key].(object)
	return c
}

// tidy removes the names of Go types, which partners must not see, and prefixes the names of definitions. Of a reader's
// shape it also removes the required fields: they are no promise of the writer.
func tidy(schema object, prefix string, ofReader bool) {
	if schema == nil {
		return
	}
	delete(schema, "x-opaque")
	if ofReader {
		delete(schema, "required")
	}
	if ref, is := schema["$ref"].(string); is {
		schema["$ref"] = "#/definitions/" + prefix + strings.TrimPrefix(ref, "#/$defs/")
	}
	inner, _ := schema["anyOf"].([]any)
	inner = slices.Concat(inner, []any{schema["items"], schema["additionalProperties"], schema["propertyNames"]})
	inner = slices.AppendSeq(slices.AppendSeq(inner, maps.Values(child(schema, "properties"))), maps.Values(child(schema, "$defs")))
	for _, s := range inner {
		o, _ := s.(object)
		tidy(o, prefix, ofReader)
	}
}

// merge returns a schema with the fields of both, and changes neither. Where they disagree, it allows both.
func merge(a, b object) object {
	switch {
	case len(a) == 0:
		return b
	case len(b) == 0 || reflect.DeepEqual(a, b):
		return a
	}
	both := maps.Clone(a)
	if _, nullable := b["type"].([]any); nullable {
		both["type"] = b["type"]
	}
	switch {
	case isStruct(a) && isStruct(b):
		both["properties"] = mergeProperties(child(a, "properties"), child(b, "properties"))
		ofA, _ := a["required"].([]any)
		ofB, _ := b["required"].([]any)
		delete(both, "required")
		if common := slices.DeleteFunc(slices.Clone(ofA), func(name any) bool { return !slices.Contains(ofB, name) }); len(common) > 0 {
			both["required"] = common
		}
	case a["items"] != nil && b["items"] != nil && a["maxItems"] == b["maxItems"]:
		both["items"] = merge(child(a, "items"), child(b, "items"))
	case a["additionalProperties"] != nil && b["additionalProperties"] != nil:
		both["additionalProperties"] = merge(child(a, "additionalProperties"), child(b, "additionalProperties"))
	default:
		choices, is := a["anyOf"].([]any)
		if !is {
			choices = []any{a}
		}
		if slices.ContainsFunc(choices, func(c any) bool { return reflect.DeepEqual(c, b) }) {
			return a
		}
		choices = append(slices.Clone(choices), b)
		slices.SortFunc(choices, func(x, y any) int { return strings.Compare(fmt.Sprint(x), fmt.Sprint(y)) })
		return object{"anyOf": choices}
	}
	return both
}

func isStruct(schema object) bool {
	return schema["properties"] != nil || schema["type"] == "object" && schema["additionalProperties"] == nil
}

// mergeProperties joins names that differ only in letter case, as encoding/json does.
func mergeProperties(a, b object) object {
	both := object{}
	maps.Copy(both, a)
	names := slices.Sorted(maps.Keys(a))
	for _, name := range slices.Sorted(maps.Keys(b)) {
		known := name
		if i := slices.IndexFunc(names, func(n string) bool { return b[n] == nil && strings.EqualFold(n, name) }); i >= 0 && a[name] == nil {
			known = names[i]
		}
		delete(both, known)
		both[spelling(known, name)] = merge(child(a, known), child(b, name))
	}
	return both
}

// spelling chooses between two spellings of a name. One in lower case comes from a tag, so it is what is written.
func spelling(a, b string) string { return max(a, b) }
