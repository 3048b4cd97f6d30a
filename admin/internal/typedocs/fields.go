package typedocs

import (
	"cmp"
	"slices"
	"strings"

	"jetmesh/admin/client"
	"jetmesh/internal/jsonx/shape"
)

// fields lists the fields that are written or read, each before its own fields.
func (t *usage) fields(eventType string) client.TypeFields {
	rows := map[string]*client.TypeField{}
	add := func(s shape.Shape, note func(*client.TypeField)) {
		taken := map[string]bool{}
		for _, f := range s.Fields() {
			id := strings.ToLower(f.Path) // encoding/json ignores letter case, unless a struct has both spellings
			if taken[id] {
				id += " " + f.Path
			}
			taken[id] = true
			if rows[id] == nil {
				rows[id] = &client.TypeField{Path: f.Path, Type: f.Type, Readers: []string{}}
			}
			row := rows[id]
			if !row.Written {
				row.Path = spelling(row.Path, f.Path)
			}
			if !slices.Contains(strings.Split(row.Type, " or "), f.Type) {
				row.Type += " or " + f.Type
			}
			note(row)
		}
	}
	for _, s := range t.written {
		add(s, func(f *client.TypeField) { f.Written = true })
	}
	for _, r := range t.readers {
		add(r.shape, func(f *client.TypeField) { f.Readers = append(f.Readers, r.subscription) })
	}
	all := client.TypeFields{EventType: eventType, WriterKnown: len(t.written) > 0, Fields: []client.TypeField{}}
	for _, row := range rows {
		slices.Sort(row.Readers)
		row.Readers = slices.Compact(row.Readers)
		all.Fields = append(all.Fields, *row)
	}
	slices.SortFunc(all.Fields, func(a, b client.TypeField) int {
		return cmp.Or(slices.Compare(steps(a.Path), steps(b.Path)), cmp.Compare(a.Path, b.Path))
	})
	spellLikeParents(all.Fields)
	all.UnknownReaders = append([]client.UnknownReader{}, t.unknown...)
	slices.SortFunc(all.UnknownReaders, func(a, b client.UnknownReader) int {
		return cmp.Or(cmp.Compare(a.Subscription, b.Subscription), cmp.Compare(a.Reason, b.Reason))
	})
	all.UnknownReaders = slices.Compact(all.UnknownReaders)
	return all
}

// spellLikeParents gives each path the letter case of the field that contains it. Parents must come first.
func spellLikeParents(fields []client.TypeField) {
	exact, folded := map[string]bool{}, map[string]string{}
	for i := range fields {
		f := &fields[i]
		parent := strings.TrimRight(f.Path[:max(strings.LastIndex(f.Path, "."), 0)], "[].*")
		if spelled := folded[strings.ToLower(parent)]; spelled != "" && !exact[parent] {
			f.Path = spelled + f.Path[len(parent):]
		}
		exact[f.Path] = true
		folded[strings.ToLower(f.Path)] = f.Path
	}
}

func steps(path string) []string {
	return strings.FieldsFunc(strings.ToLower(path), func(r rune) bool { return r == '.' || r == '[' })
}
