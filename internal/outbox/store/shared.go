package store

import (
	"jetmesh/internal/engine/action"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/sharedpayload"
)

// CommandsConsumer is the consumer of compensation commands that were written in a transaction. Its handler, the
// bridge, stores each command in a JetStream bucket, and the row becomes dispatched. Losing the bucket would then lose
// the command, so the row also has the column command_ended.
//
// If command_ended is false, the command is unfinished: the row is not purged, and is republished if the bucket loses
// the command. If it is true, the command succeeded or was skipped. If it is null, nothing was reported. In these two
// cases the row is treated like any other, except that the row of a skipped command stays until the time in its header
// command-expires.
//
// The bridge and the sweeps of package command report through [wire.Outcome].Command.
const CommandsConsumer = action.CommandsConsumer

// MaxReadBytes bounds the payload bytes that one read of outbox rows returns.
const MaxReadBytes = 8 << 20

// MaxDecisionBatch bounds the events in one statement or NATS message of a bulk decision.
const MaxDecisionBatch = 250

// HandlerSucceeded reports whether a failure record was closed by a successful attempt, not by an operator.
func HandlerSucceeded(rec *meshtype.Record) bool {
	if rec.Status != meshtype.RecordDispatched || len(rec.Attempts) == 0 {
		return false
	}
	last := rec.Attempts[len(rec.Attempts)-1]
	return last.ErrorCode == "" && last.Generation == rec.Generation
}

// DeleteInboxNotes deletes the notes for which the trigger second_note drops an event: those of its aggregate,
// or of its cause and tenant.
const DeleteInboxNotes = `
with gone as (
	delete from {{schema}}.inbox i
	using unnest($1::text[], $2::text[], $3::text[], $4::text[], $5::text[]::bigint[], $6::text[]::bigint[])
		as u (subscription, consumer, event_type, key, aggregate, digest)
	where (i.subscription, i.consumer, i.event_type, i.key) = (u.subscription, u.consumer, u.event_type, u.key)
		and ((i.aggregate in (u.aggregate, u.aggregate >> 32 << 32) or i.aggregate >> 32 << 32 = u.aggregate) is not false
			or (i.digest >> 26) & 67108863 = nullif((u.digest >> 26) & 67108863, 0) and i.aggregate & 4294967295 = u.aggregate & 4294967295)
	returning 1
)
select count(*) from gone`

const SelectSharedPayload = `select encode(` + sharedpayload.OfRow + `, 'hex') from {{schema}}.outbox o where o.id = $1::uuid`
