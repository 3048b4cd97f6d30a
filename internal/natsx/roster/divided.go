package roster

import (
	"cmp"
	"fmt"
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

	// Only a database that the subscription is bound to has these.
	Member     string    `json:"member,omitempty"`    // its key in the binding
	AnsweredAt time.Time `json:"answeredAt,omitzero"` // when it last told the process who it is
}

// differsFrom reports whether two inboxes are in different databases. An ID changes in a blue/green upgrade, and servers
// that were made from one image share it.
func (a Inbox) differsFrom(b Inbox) bool {
	if a.Member != "" && b.Member != "" {
		return a.Member != b.Member
	}
	return a.ID != b.ID
}

// LastAnswer returns when a database has last answered a process that still takes a subscription's events, or zero.
func LastAnswer(processes []Process, subscription, inboxID string, now time.Time) (last time.Time) {
	for _, p := range processes {
		s := p.Subscription(subscription)
		if s == nil || now.Sub(p.SeenAt) > GoneAfter {
			continue
		}
		for _, inbox := range s.Inboxes {
			if inbox.ID == inboxID && inbox.AnsweredAt.After(last) {
				last = inbox.AnsweredAt
			}
		}
	}
	return last
}

// A Wait says why a process takes no event of a subscription: that is bound to another database.
type Wait struct {
	Subscription string    `json:"subscription"`
	Database     string    `json:"database,omitempty"` // the process's; "" with Error
	BoundTo      string    `json:"boundTo"`
	Since        time.Time `json:"since"`
	IsCopy       bool      `json:"isCopy,omitempty"`     // its database and the bound one have one origin
	MayReplace   bool      `json:"mayReplace,omitempty"` // the copy takes over if the original stops
	Error        string    `json:"error,omitempty"`      // why its database cannot say who it is
}

// Remedy says what ends the wait.
func (w *Wait) Remedy() string {
	switch {
	case w.Error != "":
		return "run `jetmesh migrate up` and `jetmesh migrate grants` on that process's database"
	case w.MayReplace:
		return "if the copy replaces its original, stop the processes on the original; otherwise give the copy's service a subscriber name of its own"
	}
	adopt := ""
	if w.IsCopy {
		adopt = "if that database replaces its original, run `jetmesh outbox adopt` on it; otherwise "
	}
	return adopt + fmt.Sprintf("give that service a subscriber name of its own, or move the subscriber to its database with "+
		"`jetmesh subs move %[1]s %[1]s --inbox-url OLD_URL --to-inbox-url NEW_URL`; if the old database is gone, give --no-inbox in place of --inbox-url", w.Subscription)
}

// A Division is a subscription that handles one event type in several databases, so each gets only some of the events.
type Division struct {
	Databases []string // each as "name (process instance)"
	Since     time.Time
	Unwanted  bool // some process does not allow several databases
}

// ChooseRemedy says what ends a [Division].
func ChooseRemedy(subscription string) string {
	return fmt.Sprintf("give each service a subscriber name of its own, and choose the database that keeps this one with "+
		"`jetmesh subs move %[1]s %[1]s --to-inbox-url URL`; if any database may take any event, set Subscription.AnyDatabase", subscription)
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
			id := cmp.Or(u.Member, u.ID)
			names[name][id] = max(names[name][id], u.Database+" (process "+u.Instance+")")
			division := divisions[name]
			division.Databases = slices.Sorted(maps.Values(names[name]))
			division.Unwanted = division.Unwanted || !u.Subscription(name).AnyDatabase
			if u.StartedAt.After(division.Since) {
				division.Since = u.StartedAt
			}
			divisions[name] = division
		}
	}
	return divisions
}
