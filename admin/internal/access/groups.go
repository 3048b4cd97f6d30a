package access

import (
	"slices"

	"jetmesh/admin/internal/bucket"
)

// Groups maps the groups of a company's login to permissions. It knows a group by a key of fixed length, so that a
// session's size does not depend on the names.
type Groups map[string][]string

// NewGroups converts a map from a group's name to its permissions and sets.
func NewGroups(byName map[string][]string) Groups {
	g := Groups{}
	for name, permissions := range byName {
		g[bucket.Digest(name)] = Expand(permissions)
	}
	return g
}

// Keys returns the keys of those groups that add a permission. So a person in thousands of groups has at most one key
// for each permission.
func (g Groups) Keys(names []string) (keys []string) {
	for _, name := range names {
		key := bucket.Digest(name)
		if g[key] == nil {
			continue
		}
		granted := g.Permissions(keys)
		if slices.ContainsFunc(g[key], func(p string) bool { return !slices.Contains(granted, p) }) {
			keys = append(keys, key)
		}
	}
	return keys
}

// Permissions returns all permissions of the groups with these keys.
func (g Groups) Permissions(keys []string) []string {
	var all []string
	for _, key := range keys {
		all = append(all, g[key]...)
	}
	return Expand(all)
}
