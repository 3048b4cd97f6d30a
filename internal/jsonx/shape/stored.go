package shape

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// FlowData is the Type of the [Reader] that stands for a flow's stored data.
const FlowData = "flow.data"

// A Drift is how a stored value differs from the type that reads it. Fields are named as in [Field].
type Drift struct {
	Unknown []string // stored and not empty, but not in the type
	Missing []string // in the type, but not stored
	Present []string // in the type, and stored with a value other than null
	Filled  []string // in the type, and stored with a value that is not empty
	Surplus bool     // an empty field is stored, but not in the type
	// optional lists the missing fields that are tagged omitempty or omitzero.
	optional []string
	// bools lists the missing fields of the type bool. unknownTrue means that an unknown field may hold the value of one.
	bools       []string
	unknownTrue bool
}

// DriftOf compares a stored value with a reader's shape.
func DriftOf(s Shape, stored []byte) (d Drift) {
	if v, ok := parse(stored); ok && !s.IsZero() {
		d.value(s, v, s.root, "")
	}
	slices.Sort(d.Unknown)
	slices.Sort(d.Missing)
	return d
}

func (d *Drift) value(s Shape, v any, n *node, path string) {
	n, _ = s.resolve(n)
	if n.Opaque != "" {
		return
	}
	switch v := v.(type) {
	case []any:
		for _, item := range v {
			d.value(s, item, n.Items, path+"[]")
		}
	case map[string]any:
		if n.Type.name == object {
			d.object(s, v, n, path)
		}
	}
}

func (d *Drift) object(s Shape, v map[string]any, n *node, path string) {
	add := func(to *[]string, name string) {
		if at := join(path, name); len(*to) < maxDrift && !slices.Contains(*to, at) {
			*to = append(*to, at)
		}
	}
	present := map[string]bool{}
	for key, value := range v {
		if n.Values != nil {
			d.value(s, value, n.Values, join(path, "*"))
			continue
		}
		names := n.fieldsFor(key)
		for _, name := range names {
			present[name] = true
			if value != nil {
				add(&d.Present, name)
			}
			if !isEmpty(value) {
				add(&d.Filled, name)
			}
			d.value(s, value, n.Properties[name], join(path, name))
		}
		d.unknownTrue = d.unknownTrue || len(names) == 0 && holdsTrue(value)
		switch {
		case len(names) > 0:
		case isEmpty(value):
			d.Surplus = true
		case fieldName.MatchString(key):
			add(&d.Unknown, key)
		default:
			add(&d.Unknown, "*")
		}
	}
	for name, property := range n.Properties {
		if !present[name] {
			add(&d.Missing, name)
			if field, _ := s.resolve(property); field.Type.name == boolean {
				add(&d.bools, name)
			}
			if !n.requires(name) {
				add(&d.optional, name)
			}
		}
	}
}

// maxDrift bounds each list of a Drift. A recursive type can have as many paths as its value has nodes.
const maxDrift = 1000

func isEmpty(v any) bool {
	switch v := v.(type) {
	case json.Number:
		f, err := v.Float64()
		return f == 0 && err == nil
	case []any:
		return len(v) == 0
	case map[string]any:
		for _, field := range v {
			if !isEmpty(field) {
				return false
			}
		}
		return true
	}
	return v == nil || v == "" || v == false || v == "0001-01-01T00:00:00Z"
}

// holdsTrue reports whether a value, or a field within it, is true, with or without quotes.
func holdsTrue(v any) bool {
	if fields, ok := v.(map[string]any); ok {
		return slices.ContainsFunc(slices.Collect(maps.Values(fields)), holdsTrue)
	}
	return v == true || v == "true"
}

// WithoutNewBools leaves out the missing bools, unless an unknown field may hold the value of one.
func (d Drift) WithoutNewBools() Drift {
	if !d.unknownTrue {
		d.Missing = slices.DeleteFunc(slices.Clone(d.Missing), func(path string) bool { return slices.Contains(d.bools, path) })
	}
	return d
}

// Added returns the missing fields that were added to the type after the value was stored. blank lists the fields that
// are missing only because they were empty. If blank is nil, Added assumes that of every optional field.
func (d Drift) Added(blank []string) []string {
	if blank == nil {
		blank = d.optional
	}
	return slices.DeleteFunc(slices.Clone(d.Missing), func(path string) bool {
		return slices.ContainsFunc(blank, func(other string) bool { return strings.EqualFold(path, other) })
	})
}

// Renamed describes the drift if a field may have been renamed: a stored field is unknown, and [Drift.Added] returns
// another field. Otherwise it returns "".
func (d Drift) Renamed(blank []string) string {
	missing := d.Added(blank)
	if len(d.Unknown) == 0 || len(missing) == 0 {
		return ""
	}
	return fmt.Sprintf("lacks the stored %s, and reads %s, which is not stored", fieldList(d.Unknown), fieldList(missing))
}

func fieldList(paths []string) string {
	if len(paths) > 1 {
		return fmt.Sprintf("%q and %d more", paths[0], len(paths)-1)
	}
	return fmt.Sprintf("%q", paths[0])
}

// CompareStored returns every reason why a type may fail to read the values that its earlier version has stored. A
// change may add fields or remove fields. A change that does both looks like a rename, and is a break.
func CompareStored(before, after Shape) Result {
	found := slices.DeleteFunc(Compare(Writer{Shape: before}, Reader{Shape: after}), func(f Finding) bool {
		return f.IsAbsent() || f.Kind == Refused || // stored data is never refused
			slices.Contains(Compare(Writer{Shape: before}, Reader{Shape: before}), f)
	})
	only := func(a, b Shape) (paths []string) {
		others := b.Fields()
		for _, f := range a.Fields() {
			if !slices.ContainsFunc(others, func(o Field) bool { return strings.EqualFold(o.Path, f.Path) }) {
				paths = append(paths, f.Path)
			}
		}
		return paths
	}
	d := Drift{Unknown: only(before, after), Missing: only(after, before)}
	if text := d.Renamed([]string{}); text != "" {
		found.add(Missing, d.Missing[0], "%s", text)
	}
	return found
}
