package outboxname

import (
	"cmp"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
)

// Pattern matches the names that people may choose for an outbox.
var Pattern = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9_.-]{0,62}$`)

// Unique returns each outbox's name by its source id. Of two outboxes that want one name, a chosen name beats a
// database's, and an earlier claim a later one. The other outbox adds its schema, or else the end of its id. All
// servers come to the same result.
func Unique(entries map[string]Entry) map[string]string {
	rank := func(e Entry) int {
		switch {
		case e.Name != "":
			return 0
		case !e.Since.IsZero():
			return 1
		}
		return 2
	}
	names, holders := map[string]string{}, map[string]Entry{}
	for _, e := range slices.SortedFunc(maps.Values(entries), func(a, b Entry) int {
		return cmp.Or(rank(a)-rank(b), a.Since.Compare(b.Since), strings.Compare(a.Source, b.Source))
	}) {
		wanted := e.WantedName()
		// The start of an id may be a timestamp. A server that has not reached its database has no id.
		short := cmp.Or(e.Source[max(len(e.Source)-6, 0):], "unknown")
		candidates := []string{wanted, wanted + "-" + short, wanted + "-" + e.Source}
		if wanted == "" {
			candidates = []string{"outbox-" + short, "outbox-" + e.Source}
		} else if e.Name == "" && holders[wanted].Database != e.Database {
			candidates = slices.Insert(candidates, 1, e.Database)
		}
		for _, name := range candidates {
			if _, taken := holders[name]; !taken {
				holders[name] = e
				names[e.Source] = name
				break
			}
			names[e.Source] = e.Source
		}
	}
	return names
}

// WantedName returns the chosen name or the database's, or "" if neither is known.
func (e Entry) WantedName() string {
	return cmp.Or(e.Name, strings.TrimSuffix(e.Database, path.Ext(e.Database)))
}
