package store

import (
	"fmt"
	"time"

	"jetmesh/mesh"
)

// LeaseTime is how long a lease lasts.
var LeaseTime = 5 * time.Second

// A compensation command that was written in a transaction is an event of CommandsConsumer, whose handler, the bridge, makes a document of it
// in a bucket of JetStream. Then the row is dispatched, and the document is all there is to the command: a store that is lost takes it along.
// So the row has a column more, command_ended:
//
//   - null: nobody has told. A bridge of the first release made the command, and never will. The row is like any other.
//   - false: the command is still to be done. The row is not purged, and published again if the bucket has lost the document.
//   - true: the command succeeded or was skipped. The row is like any other.
//
// The bridge and the sweeps of package command tell by the Command of a wire.Outcome.
const CommandsConsumer = "jetmesh-commands"

// Every read is bounded by rows and by bytes.
const MaxReadBytes = 8 << 20

// MaxDecisionBatch bounds the targets of one statement and of one message of decisions.
const MaxDecisionBatch = 250

// ReplayID is the message id of a replay. An operator and the relay may both publish a generation: the stream keeps one message.
func ReplayID(e *mesh.Event, subscription string) string {
	return fmt.Sprintf("%s#%s#%d", e.ID, subscription, e.Generation)
}

// HandlerSucceeded reports whether a handler closed the record, and not an operator.
func HandlerSucceeded(rec *mesh.Record) bool {
	if rec.Status != mesh.RecordDispatched || len(rec.Attempts) == 0 {
		return false
	}
	last := rec.Attempts[len(rec.Attempts)-1]
	return last.ErrorCode == "" && last.Generation == rec.Generation
}

const DeleteInboxNotes = `
with gone as (
	delete from {{schema}}.inbox i
	using unnest($1::text[], $2::text[], $3::text[], $4::text[]) as u (subscription, consumer, event_type, key)
	where (i.subscription, i.consumer, i.event_type, i.key) = (u.subscription, u.consumer, u.event_type, u.key)
	returning 1
)
select count(*) from gone`
