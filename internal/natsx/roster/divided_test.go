package roster

import (
	"testing"
	"time"
)

func TestOnlyDifferentDatabasesDivideASubscription(t *testing.T) {
	t.Parallel()
	now := time.Now()
	// checked is an inbox whose database has given one answer between two times, in minutes before now.
	checked := func(id, source string, since, at time.Duration) Inbox {
		return Inbox{ID: id, Checked: Check{ID: id, Source: source, Since: now.Add(-since * time.Minute), At: now.Add(-at * time.Minute)}}
	}
	idle := checked("green", "a", 2, 0)
	idle.ID = "blue"
	for name, c := range map[string]struct {
		a, b    Inbox
		divided bool
	}{
		"two servers of one image":          {checked("image", "a", 5, 0), checked("image", "b", 5, 1), true},
		"two databases, at once":            {checked("one", "a", 1, 1), checked("two", "b", 0, 0), true},
		"an original beside its copy":       {checked("blue", "a", 5, 0), checked("green", "a", 2, 0), true},
		"two databases, one unchecked":      {checked("one", "a", 5, 0), Inbox{ID: "two"}, true},
		"replicas":                          {checked("image", "a", 5, 0), checked("image", "a", 5, 1), false},
		"an unchecked replica":              {checked("image", "a", 5, 0), Inbox{ID: "image"}, false},
		"a user who may not read meta":      {checked("image", "a", 5, 0), checked("image", "", 5, 0), false},
		"a first relay's start":             {checked("image", "template", 5, 1), checked("image", "a", 0, 0), false},
		"just after an upgrade":             {checked("blue", "a", 5, 1), checked("green", "a", 0, 0), false},
		"an idle handler after an upgrade":  {idle, checked("green", "a", 2, 0), false},
		"the same, beside an unchecked one": {idle, Inbox{ID: "blue"}, false},
	} {
		var processes []Process
		for i, inbox := range []Inbox{c.a, c.b} {
			processes = append(processes, Process{
				Instance: []string{"first", "second"}[i], StartedAt: now.Add(-time.Hour), SeenAt: now,
				Subscriptions: []SubscriptionInfo{{Name: "mail", Inboxes: map[string]Inbox{"mail *": inbox}}},
			})
		}
		division, found := Divisions(processes, now)["mail"]
		if found != c.divided || found && len(division.Databases) != 2 {
			t.Errorf("%s: got %v, want divided to be %t", name, division.Databases, c.divided)
		}
	}
}
