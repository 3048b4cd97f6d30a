package wire

import (
	"fmt"
	"strings"

	"jetmesh/internal/engine/meshtype"
	"jetmesh/mesh"
)

// A stream drops a message whose id it has seen within the dedupe window. So a repeat after a crash must get the same id,
// and a message that must arrive again needs a new one. Streams store these ids, so every format here must stay.
//
// An event's first message has the id [mesh.Event.MsgID].

// ReplayID is the id of a message to one subscription. An operator and the relay may both publish a generation: the
// stream keeps one message.
func ReplayID(eventID, subscription string, generation int) string {
	return fmt.Sprintf("%s#%s#%d", eventID, subscription, generation)
}

// CopiedReplayID is the id of a copy of the replay at streamSeq, whose own id may still be in the dedupe window.
func CopiedReplayID(eventID, subscription string, generation int, streamSeq uint64) string {
	return fmt.Sprintf("%s#%d", ReplayID(eventID, subscription, generation), streamSeq)
}

// ReplayWithoutRowID is the id of a replay whose outbox row is gone. It differs from [ReplayID], because an ordered
// owner may have returned an earlier message of this generation.
func ReplayWithoutRowID(eventID, subscription string, generation int) string {
	return ReplayID(eventID, subscription, generation) + "#lost"
}

// RetryWithoutRowID is the id of a copy of the failed message at streamSeq, which has no outbox row to retry it.
func RetryWithoutRowID(eventID string, streamSeq uint64) string {
	return fmt.Sprintf("%s#norow#%d", eventID, streamSeq)
}

// DeadLetterID is the id of a dead letter. It can equal the replay's, because dead letters have their own stream.
func DeadLetterID(eventID, subscription string, generation int) string {
	return ReplayID(eventID, subscription, generation)
}

// RefillID is the id of a refill's message. A refill stores no generation, so the name of its run tells refills apart.
// That name must not be a number.
func RefillID(eventID, subscription, run string) string {
	return eventID + "#" + subscription + "#" + run
}

// QueuedID is the id of an event's copy in a webhook endpoint's queue. The suffix is empty, a [GapSuffix] or [ConvertedSuffix].
func QueuedID(eventID, queue, suffix string) string {
	return eventID + "#" + queue + suffix
}

// ConvertedSuffix ends the id of each message that the upgrade has copied into a queue.
const ConvertedSuffix = "#converted"

// GapSuffix ends the id of an event that a full queue has refused. It changes with each refusal, because NATS may
// remember the id of a message that it refused.
func GapSuffix(refusals int) string {
	return fmt.Sprintf("#gap%d", refusals)
}

// ResentID is the id of a message that replaces the one at streamSeq. base is the event's id or its [ReplayID].
func ResentID(base string, streamSeq uint64) string {
	return fmt.Sprintf("%s~%d", base, streamSeq)
}

// ResentAfterAttemptID replaces a [ResentID] that an earlier attempt's message has used. That happens in a recreated
// stream, where sequences repeat.
func ResentAfterAttemptID(eventID string, streamSeq uint64, lastAttempt int) string {
	return fmt.Sprintf("%s~%d", ResentID(eventID, streamSeq), lastAttempt)
}

// SharedKeyID is the id of an event whose idempotency key a different action has used.
func SharedKeyID(e *mesh.Event) string {
	return e.MsgID() + "|" + e.Consumer + "|" + e.Type
}

// No header marks a refill, and there are two ways to recognise one. Both refuse first messages, resent messages and an
// operator's plain replay. They disagree about rarer messages.

// IsRefillByID recognises a refill without the failure record. It refuses a row that was handed over or reopened, as a
// repair needs: the row will send the event again. It also accepts a [CopiedReplayID] and a [ReplayWithoutRowID].
func IsRefillByID(e *mesh.Event, msgID, subscription string) bool {
	return strings.HasPrefix(msgID, e.ID+"#") && !e.Republished && msgID != ReplayID(e.ID, subscription, e.Generation)
}

// IsRefillByRecord recognises a refill without the message id, which a rename replaces. It refuses an operator's replay
// under any id, as order needs: the replay must wait for its turn. It also accepts a row that was handed over or
// reopened. recordStatus is empty unless the event has a failure record in the message's generation.
func IsRefillByRecord(e *mesh.Event, onReplaySubject bool, recordStatus string) bool {
	return onReplaySubject && !e.Republished && recordStatus != meshtype.RecordReplaying
}
