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
	ID       string `json:"id"`       // the schema and the database's identity
	Database string `json:"database"` // database.schema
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
				return other.ID != u.ID && other.SeenAt.After(u.StartedAt) && u.SeenAt.After(other.StartedAt)
			}
			if !slices.ContainsFunc(users, isRival) {
				continue
			}
			name := key[0]
			if names[name] == nil {
				names[name] = map[string]string{}
			}
			names[name][u.ID] = max(names[name][u.ID], u.Database+" (process "+u.Instance+")")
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
