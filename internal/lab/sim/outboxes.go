package sim

import (
	"slices"
	"time"

	"jetmesh/admin/client"
)

// outboxes adds a second database, whose outbox writes for the same consumers.
var outboxes = feature{
	name:     "outboxes",
	settings: map[string]string{"outboxes": "1 2 2 2 2 2 2 2", "home": "alpha beta"},
	words:    map[string]string{"outbox": "beta", "process": "relay-beta1 admin-beta1 admin-beta2"},
	ops:      []op{{"ask at={outbox}", 4, ask}},
	start: func(w *world) {
		if w.settings["outboxes"] == "2" {
			w.addOutbox("beta")
		}
	},
}

// checkCovers: an action covers every outbox that it concerns, or names those that it has left out.
func (w *world) checkCovers(action string, at *database, answer any, concerns func(*database) bool) {
	for _, other := range w.databases {
		if other != at && concerns(other) && w.checks("left-out", false, action, time.Now()) && !names(answer, other.name) {
			w.fail("left-out", action, "it has succeeded in %s, and neither covers nor names %s", at.name, other.name)
		}
	}
}

// ask: an answer for all outboxes lists each, and has the answer of each that has a healthy admin server.
func ask(w *world, l line) bool {
	asked := time.Now()
	page, err := w.adminAt(l).ListEvents(client.WithOutbox(call(), "*"))
	if err != nil || len(w.databases) == 1 || !w.isHealthy(w.instances("admin-" + w.database(l.arg("at")).name)[0], asked) {
		return false
	}
	for _, db := range w.databases {
		i := slices.IndexFunc(page.Asked, func(a client.OutboxAnswer) bool { return a.Name == db.name })
		healthy := slices.ContainsFunc(w.instances("admin-"+db.name), func(i *instance) bool { return w.isHealthy(i, asked) })
		if w.checks("unanswered", !healthy, db.name, asked) && (i < 0 || !page.Asked[i].Answered) {
			w.fail("unanswered", "admin", "%s has a healthy admin server, but the answer lacks it: %+v", db.name, page.Asked)
		}
	}
	return true
}

// isHealthy reports that a process has been at work since a time, and that no accident of its own or of a server shows.
func (w *world) isHealthy(i *instance, since time.Time) bool {
	return !w.delayed(since, time.Now(), i.name)
}
