package roster

import (
	"testing"
	"time"
)

func TestOnlyDifferentDatabasesDivideASubscription(t *testing.T) {
	t.Parallel()
	now := time.Now()
	for name, c := range map[string]struct {
		a, b    Inbox
		divided bool
	}{
		"two databases":              {Inbox{ID: "one", Member: "a"}, Inbox{ID: "two", Member: "b"}, true},
		"two servers of one image":   {Inbox{ID: "image", Member: "a"}, Inbox{ID: "image", Member: "b"}, true},
		"two databases, one unbound": {Inbox{ID: "one", Member: "a"}, Inbox{ID: "two"}, true},
		"replicas":                   {Inbox{ID: "image", Member: "a"}, Inbox{ID: "image", Member: "a"}, false},
		"an unbound replica":         {Inbox{ID: "image", Member: "a"}, Inbox{ID: "image"}, false},
		"just after an upgrade":      {Inbox{ID: "blue", Member: "a"}, Inbox{ID: "green", Member: "a"}, false},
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
