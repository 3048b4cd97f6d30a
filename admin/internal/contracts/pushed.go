package contracts

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"jetmesh/internal/jsonx/shape"
)

// addLatestFiles adds the most recently pushed file of each service, whichever outbox has it.
func (c *check) addLatestFiles(all []service) {
	slices.SortStableFunc(all, func(a, b service) int { return b.pushedAt.Compare(a.pushedAt) })
	var latest []service
	for _, s := range all {
		i := slices.IndexFunc(latest, func(o service) bool { return o.Service == s.Service })
		if i < 0 {
			latest = append(latest, s)
			continue
		}
		latest[i].inheritRetired(s)
		if string(s.Encode()) != string(latest[i].Encode()) {
			c.replaced = append(c.replaced, s)
			c.noteLeftOut(fmt.Sprintf("the file of service %s in outbox %s, since outbox %s has a newer one: push that one there too, "+
				"or run `jetmesh contracts rm %[1]s --outbox %[2]s`", s.Service, s.outbox, latest[i].outbox))
		}
	}
	for _, s := range latest {
		c.state.addService(s)
	}
}

// inheritRetired adds the writers that an earlier file in another outbox has or had, and this one lacks.
func (s *service) inheritRetired(earlier service) {
	since := map[string]time.Time{}
	for _, w := range retiredBy(s.File, slices.Concat(earlier.retired, earlier.Writers)) {
		s.retired = append(s.retired, w)
		since[w.Hash()] = s.pushedAt
	}
	maps.Copy(since, s.since)
	s.since = since
}

// replacedWriter returns the service whose writer for a reader has changed without the outbox knowing it, or "". That
// outbox cannot tell the events of the earlier writer from those of the current one.
func (c *check) replacedWriter(outbox string, ch *change) string {
	for _, s := range c.replaced {
		if s.outbox != outbox {
			continue
		}
		for _, w := range ch.writers {
			same := func(old shape.Writer) bool { return old.Hash() == w.Hash() }
			if w.service == s.Service && !slices.ContainsFunc(s.Writers, same) {
				return s.Service
			}
		}
	}
	return ""
}
