package spec

import (
	"bytes"
	"encoding/json"
	"errors"
	"regexp"
	"slices"
	"time"

	"github.com/santhosh-tekuri/jsonschema/v6"

	"jetmesh/internal/input"
)

// Requests may write times and ids as people paste them. Operations get RFC 3339, and UUIDs in canonical form.

// uuidFields are the parameters and fields that hold UUIDs of ours. Aggregate ids, trace ids and keys are the user's text.
var uuidFields = []string{"id", "ids", "eventId", "endpointId"}

// unescapedPlus matches a time whose + has become a space, as in a query that is not encoded.
var unescapedPlus = regexp.MustCompile(`:\d\d(\.\d+)? \d\d`)

// checkTime validates the format date-time.
func checkTime(value any) error {
	text, ok := value.(string)
	if !ok {
		return nil
	}
	switch at, err := input.Time(text); {
	case err != nil && unescapedPlus.MatchString(text):
		return errors.New("has a space in place of its offset's sign: in a query, write + as %2B")
	case err == nil && at.Year() < 1:
		return errors.New("must be a time like 2026-01-31T08:00:00Z")
	default:
		return err
	}
}

// canonicalText rewrites the valid value of a parameter or a field.
func canonicalText(name string, schema *jsonschema.Schema, text string) string {
	if slices.Contains(uuidFields, name) {
		return input.ID(text)
	}
	if format := dereference(schema).Format; format != nil && format.Name == "date-time" {
		if at, err := input.Time(text); err == nil {
			return at.Format(time.RFC3339Nano)
		}
	}
	return text
}

func dereference(schema *jsonschema.Schema) *jsonschema.Schema {
	for schema.Ref != nil {
		schema = schema.Ref
	}
	return schema
}

// CanonicalJSON rewrites a valid body. Values that the schema does not describe, such as payloads, keep every byte.
func CanonicalJSON(name string, schema *jsonschema.Schema, value []byte) []byte {
	schema = dereference(schema)
	var text string
	var items []json.RawMessage
	var fields map[string]json.RawMessage
	var parts [][]byte
	switch {
	case schema.Properties != nil && json.Unmarshal(value, &fields) == nil:
		for key, field := range fields {
			if described := schema.Properties[key]; described != nil {
				field = CanonicalJSON(key, described, field)
			}
			quoted, _ := json.Marshal(key) // a string
			parts = append(parts, slices.Concat(quoted, []byte(":"), field))
		}
		return slices.Concat([]byte("{"), bytes.Join(parts, []byte(",")), []byte("}"))
	case schema.Items2020 != nil && json.Unmarshal(value, &items) == nil:
		for _, item := range items {
			parts = append(parts, CanonicalJSON(name, schema.Items2020, item))
		}
		return slices.Concat([]byte("["), bytes.Join(parts, []byte(",")), []byte("]"))
	case (schema.Format != nil || slices.Contains(uuidFields, name)) && json.Unmarshal(value, &text) == nil:
		if canonical := canonicalText(name, schema, text); canonical != text {
			value, _ = json.Marshal(canonical) // a string
		}
	}
	return value
}
