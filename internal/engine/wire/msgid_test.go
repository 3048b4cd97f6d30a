package wire

import (
	"testing"

	"jetmesh/internal/engine/meshtype"
	"jetmesh/mesh"
)

// If an id changes, a stream no longer drops the repeat of a message that it has stored.
func TestMessageIDsStayAsReleased(t *testing.T) {
	plain := &mesh.Event{ID: "e1", Consumer: "shop", Type: "order.placed"}
	keyed := &mesh.Event{ID: "e1", Consumer: "shop", Type: "order.placed", IdempotencyKey: "order-7"}
	for _, id := range []struct{ got, want string }{
		{plain.MsgID(), "e1"},
		{keyed.MsgID(), "order-7"},
		{ReplayID("e1", "mail", 2), "e1#mail#2"},
		{CopiedReplayID("e1", "mail", 2, 41), "e1#mail#2#41"},
		{ReplayWithoutRowID("e1", "mail", 2), "e1#mail#2#lost"},
		{RetryWithoutRowID("e1", 41), "e1#norow#41"},
		{DeadLetterID("e1", "mail", 0), "e1#mail#0"},
		{RefillID("e1", "mail", "refill"), "e1#mail#refill"},
		{QueuedID("e1", "hook_a", ""), "e1#hook_a"},
		{QueuedID("e1", "hook_a", GapSuffix(3)), "e1#hook_a#gap3"},
		{ResentID("e1", 41), "e1~41"},
		{ResentID(ReplayID("e1", "mail", 2), 41), "e1#mail#2~41"},
		{ResentAfterAttemptID("e1", 41, 3), "e1~41~3"},
		{SharedKeyID(plain), "e1|shop|order.placed"},
		{SharedKeyID(keyed), "order-7|shop|order.placed"},
	} {
		if id.got != id.want {
			t.Errorf("got %q, want %q", id.got, id.want)
		}
	}
}

func TestRefillsAreRecognisedInTwoWays(t *testing.T) {
	for _, test := range []struct {
		name, id, record   string
		toEveryone, resent bool
		byID, byRecord     bool
	}{
		{name: "refill", id: "e1#mail#refill", byID: true, byRecord: true},
		{name: "first message", id: "e1", toEveryone: true},
		{name: "redelivery", id: "e1#mail#2~41", resent: true},
		{name: "retry without a row", id: "e1#norow#41", resent: true},
		{name: "replay", id: "e1#mail#2", record: meshtype.RecordReplaying},
		{name: "copied replay", id: "e1#mail#2#41", record: meshtype.RecordReplaying, byID: true},
		{name: "replay without a row", id: "e1#mail#2#lost", record: meshtype.RecordReplaying, byID: true},
		{name: "handover, reopened row, or refill after a rename", id: "e1#mail#2", byRecord: true},
	} {
		e := &mesh.Event{ID: "e1", Generation: 2, Republished: test.resent}
		if got := IsRefillByID(e, test.id, "mail"); got != test.byID {
			t.Errorf("%s: IsRefillByID = %t", test.name, got)
		}
		if got := IsRefillByRecord(e, !test.toEveryone, test.record); got != test.byRecord {
			t.Errorf("%s: IsRefillByRecord = %t", test.name, got)
		}
	}
}
