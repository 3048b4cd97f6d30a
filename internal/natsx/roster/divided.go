package roster

import (
	"maps"
	"slices"
	"time"
)

// GoneAfter is how long a process may miss its heartbeat before it counts as killed. [List] waits longer, because
// commands that change a subscription must not overlook a slow process.
const GoneAfter = HeartbeatInterval + 20*time.Second

// An Inbox is the place in which a transactional handler has its effects.
type Inbox struct {
	ID       string `json:"id"`       // the schema and the database's identity, when the handler last ran
	Database string `json:"database"` // database.schema
	// Checked is zero for a single connection, and until another process runs the subscription.
	Checked Check `json:"checked,omitzero"`
}

// A Check is a database's latest answer to a process that asks who it is.
type Check struct {
	ID     string    `json:"id"`               // as in [Inbox]
	Source string    `json:"source,omitempty"` // the outbox's source id; empty if the user may not read it
	Since  time.Time `json:"since"`            // the database has given this answer from Since to At
	At     time.Time `json:"at"`
}

// differsFrom reports whether two inboxes are in different databases.
//
// Servers that were made from one image share an ID, so the source ids count too. But one database changes its source id
// at a first relay's start, and its ID in a blue/green upgrade. So two answers that differ only in one of these must
// have been true at the same time.
func (a Inbox) differsFrom(b Inbox) bool {
	x, y := a.Checked, b.Checked
	if x.ID == "" || y.ID == "" {
		return a.ID != b.ID
	}
	otherSource := x.Source != "" && y.Source != "" && x.Source != y.Source
	if a.ID != b.ID && x.ID != y.ID && otherSource {
		return true
	}
	return (x.ID != y.ID || otherSource) && x.At.After(y.Since) && y.At.After(x.Since)
}

// A Division is a subscription that handles one event type in several databases, so each gets only some of the events.
type Division struct {
	Databases []string // each as "name (process instance)"
	Since     time.Time
}

// Divisions returns the divisions by subscription. The processes must have run at the same time, so that a service that has
// moved its database is not compared with its killed predecessor.
func Divisions(processes []Process, now time.Time) map[string]Division {
	type user struct {
		*Process
		Inbox
	}
	byRoute := map[[2]string][]user{}
	for i := range processes {
		p := &processes[i]
		if p.Stopping || now.Sub(p.SeenAt) > GoneAfter {
			continue
		}
		for _, s := range p.Subscriptions {
			for route, inbox := range s.Inboxes {
				key := [2]string{s.Name, route}
				byRoute[key] = append(byRoute[key], user{p, inbox})
			}
		}
	}
	divisions, names := map[string]Division{}, map[string]map[string]string{}
	for key, users := range byRoute {
		for _, u := range users {
			isRival := func(other user) bool {
				return other.differsFrom(u.Inbox) && other.SeenAt.After(u.StartedAt) && u.SeenAt.After(other.StartedAt)
			}
			if !slices.ContainsFunc(users, isRival) {
				continue
			}
			name := key[0]
			if names[name] == nil {
				names[name] = map[string]string{}
			}
			id := u.ID
			if slices.ContainsFunc(users, func(other user) bool { return other.ID == u.ID && isRival(other) }) {
				id = u.Checked.ID + " " + u.Checked.Source
			}
			names[name][id] = max(names[name][id], u.Database+" (process "+u.Instance+")")
			division := divisions[name]
			division.Databases = slices.Sorted(maps.Values(names[name]))
			if u.StartedAt.After(division.Since) {
				division.Since = u.StartedAt
			}
			divisions[name] = division
		}
	}
	return divisions
}
