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
		short := shortID(e.Source)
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

// shortID returns the end of an id, whose start may be a timestamp. A server that has not reached its database has no id.
func shortID(source string) string { return cmp.Or(source[max(len(source)-6, 0):], "unknown") }

// GuessSuccessor returns a sentence for the alarm about an outbox that seems gone, or "" unless another outbox wants the
// same name. The sentence ends with a space. names is a result of [Unique].
func GuessSuccessor(names map[string]string, source string) string {
	wanted := func(source string) string { return strings.TrimSuffix(names[source], "-"+shortID(source)) }
	if wanted(source) == "outbox" { // the name of all outboxes whose database is unknown
		return ""
	}
	for _, other := range slices.Sorted(maps.Keys(names)) {
		if other != source && wanted(other) == wanted(source) {
			return "Its database may have been dropped and created again, as outbox " + names[other] + ". "
		}
	}
	return ""
}

// WantedName returns the chosen name or the database's, or "" if neither is known.
func (e Entry) WantedName() string {
	return cmp.Or(e.Name, strings.TrimSuffix(e.Database, path.Ext(e.Database)))
}
