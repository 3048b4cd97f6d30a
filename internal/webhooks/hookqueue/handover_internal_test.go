package hookqueue

import (
	"testing"

	"github.com/nats-io/nats.go"

	"jetmesh/internal/natsx/streamread"
)

// The missed message may be an earlier event of the same queue.
func TestNothingIsHandedOverAfterAMissedAnnouncement(t *testing.T) {
	t.Parallel()
	h := handover{payloads: map[string]handedPayload{}}
	expect := func(seq uint64, want bool) {
		t.Helper()
		h.payloads["id"] = handedPayload{}
		if got := h.take(&streamread.Message{Seq: seq, Header: nats.Header{nats.MsgIdHdr: {"id"}}}, 0) != nil; got != want {
			t.Errorf("message %d is handed over: %t, want %t", seq, got, want)
		}
	}
	expect(1, false)
	h.counted(2)
	expect(2, false)
	expect(3, true)
	expect(5, false)
	expect(6, false)
	h.counted(5) // a leader that is behind
	expect(7, false)
	h.counted(7)
	expect(8, true)
}
