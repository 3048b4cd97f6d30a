package command

import "slices"

// groupIndex indexes commands by trace id and by aggregate id, oldest first, so that filtered lists need no full scan.
type groupIndex map[groupKey][]*entry

// A groupKey is a key of the index. Only one of its fields is set.
type groupKey struct{ traceID, aggregateID string }

func groupsOf(c *entry) [2]groupKey {
	return [2]groupKey{{traceID: c.TraceID}, {aggregateID: c.AggregateID}}
}

func (g groupIndex) add(c *entry) {
	for _, key := range groupsOf(c) {
		list := g[key]
		at := len(list)
		if at > 0 && compareByCreation(list[at-1], c) > 0 {
			at, _ = slices.BinarySearchFunc(list, c, compareByCreation)
		}
		g[key] = slices.Insert(list, at, c)
	}
}

func (g groupIndex) remove(c *entry) {
	for _, key := range groupsOf(c) {
		list := g[key]
		at, found := slices.BinarySearchFunc(list, c, compareByCreation)
		if !found {
			continue
		}
		list = slices.Delete(list, at, at+1)
		if len(list) == 0 {
			delete(g, key)
			continue
		}
		g[key] = list
	}
}
