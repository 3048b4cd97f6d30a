package command

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/rs/zerolog"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/handlerdb"
	"jetmesh/internal/engine/invoke"
	"jetmesh/internal/engine/wire"
	"jetmesh/internal/obs/advice"
	"jetmesh/internal/tenant"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// BridgeConsumer and BridgeType are the consumer and type of the events that [Write] writes. They are stored in
// outbox rows, so renaming them would leave existing rows unhandled.
const (
	BridgeConsumer = "jetmesh-commands"
	BridgeType     = "command.enqueued"
)

// bridgeRetries lets the bridge retry storing a command for most of a day.
const bridgeRetries = 1000

// Write enqueues a command in the caller's transaction: the command exists if, and only if, the transaction commits.
// It goes through the outbox as an event for [BridgeConsumer], and a process that runs [Bridge] turns it into the
// command. An invalid command is reported before anything is written, and leaves the transaction usable.
//
// The command gets the context's headers that box lists; see [outbox.Client.WithContextHeaders].
//
// A known key returns the existing command. If that is of another consumer, type, aggregate or tenant, Write also returns an
// error that is both an [*outbox.TakenError] and a [*mesh.FieldError], and the transaction stays usable. For another payload,
// Write sets [Enqueued].Differs and logs a warning. Another NotBefore, Headers or MaxAttempts is ignored.
//
// Write sees only its own outbox. If the key was used in another way, or its row was purged, only the bridge notices.
// The bridge keeps the existing command. It exhausts the event of another consumer, type, tenant or aggregate, and logs
// a warning for another payload. If this outbox wrote that command too, from another cause, the event is a clash of keys.
func Write[Tx any](ctx context.Context, box outbox.Client[Tx], tx Tx, cmd Command) (Enqueued, error) {
	_, traced, err := box.Core().Open(tx)
	if err != nil {
		return Enqueued{}, fmt.Errorf("command: write: %w", err)
	}
	ctx = box.Core().Advised(ctx)
	if cmd.TraceID == "" {
		ctx = traced(ctx)
	}
	event := cmd.event()
	box.Core().ContextHeaders().Fill(ctx, &event)
	cmd.Headers = event.Headers
	cmd, err = prepare(ctx, cmd)
	if err != nil {
		return Enqueued{}, err
	}
	// The fields for status and history are still empty; the bridge sets them.
	data, err := json.Marshal(cmd)
	if err != nil {
		return Enqueued{}, fmt.Errorf("command: encode: %w", err)
	}
	var headers map[string]string
	if name, named := cmd.Headers[tenant.Header]; named { // it may differ from the context's
		headers = map[string]string{tenant.Header: name}
	}
	results, err := box.Write(ctx, tx, mesh.Event{
		// Deduplicate by id only: an ordinary event for the same action may use the same idempotency key.
		ID: cmd.ID, Consumer: BridgeConsumer, Type: BridgeType, AggregateType: cmd.AggregateType, AggregateID: cmd.AggregateID,
		Payload: data, Headers: headers, TraceID: cmd.TraceID, TraceParent: cmd.TraceParent, TraceState: cmd.TraceState, MaxRetries: bridgeRetries,
	})
	// The event does not tell the command's consumer and type, so the commands themselves are compared.
	taken, _ := errors.AsType[*outbox.TakenError](err)
	if err != nil && (taken == nil || taken.Row.Consumer != BridgeConsumer || taken.Row.Type != BridgeType) {
		return Enqueued{}, fmt.Errorf("command: write: %w", err)
	}
	if !results[0].Existed {
		cmd.Status = StatusPending
		return Enqueued{Command: cmd}, nil
	}
	before, err := cmd.writtenAs(&results[0].Row)
	if err != nil {
		return Enqueued{}, err
	}
	if err := cmd.checkKey(&before); err != nil {
		return Enqueued{Command: before, Existed: true, Differs: true}, err
	}
	e := Enqueued{Command: before, Existed: true, Differs: cmd.differs(&before)}
	if e.Differs { // not an error, because the caller may act on Differs
		warnOfReusedKey(advice.Logger(ctx), &cmd)
	}
	return e, nil
}

// writtenAs returns the command in the outbox row that has c's id. An erased row knows only its aggregate.
func (c *Command) writtenAs(row *outbox.Row) (Command, error) {
	if row.ContentType == mesh.ErasedContentType {
		return Command{ID: c.ID, Consumer: c.Consumer, Type: c.Type, IdempotencyKey: c.IdempotencyKey,
			AggregateType: row.AggregateType, AggregateID: row.AggregateID, ContentType: row.ContentType}, nil
	}
	var written Command
	if err := json.Unmarshal(row.Payload, &written); err != nil {
		return Command{}, fmt.Errorf("command: the existing outbox row for command %s is not a command: %w", c.ID, err)
	}
	return written, nil
}

func warnOfReusedKey(log *zerolog.Logger, dropped *Command) {
	advice.KeyReused.Warn(log).Str("command_id", dropped.ID).Str("consumer", dropped.Consumer).Str("type", dropped.Type).Str("trace_id", dropped.TraceID).
		Msg("a command written in a transaction reuses another command's key; the existing command is kept")
}

// Bridge returns the subscription that turns the events written by [Write] into commands. At least one process of a
// mesh must run it, alone or with other subscriptions in one [mesh.Mesh]. jetmesh serve does, and so does each
// [Executor].
func Bridge(c Commands) mesh.Subscription {
	s := mesh.Handle(mesh.RawRoute(BridgeConsumer, BridgeType), func(ctx context.Context, d mesh.Delivery[[]byte]) error {
		var cmd Command
		if err := json.Unmarshal(d.Data, &cmd); err != nil {
			return mesh.Undecodable(cmd, err)
		}
		if !cmd.hasOwnLimit() {
			cmd.MaxRetries = 0 // Write has filled in the default
		}
		if handlerdb.RunsDespiteNote(ctx) { // a replayed clash gets its id from its key with a suffix
			cmd.IdempotencyKey = cmp.Or(cmd.IdempotencyKey, cmd.ID)
			cmd.ID = ""
		}
		outbox := d.Source
		// Write did not write this event: status reports go by command id, so they would miss its row.
		if d.ID != cmd.ID {
			outbox = ""
		}
		e, err := c.enqueue(ctx, cmd, outbox)
		if e.Differs && !isInvalid(err) {
			warnOfReusedKey(c.Mesh.Logger(), &cmd)
		}
		if isInvalid(err) {
			return mesh.Permanent(err)
		}
		if errors.Is(err, ErrFull) {
			return mesh.Postpone(time.Minute, invoke.Fault{Err: err})
		}
		if err != nil || outbox == "" {
			return err
		}
		state := wire.CommandMade
		if e.Command.settled() {
			state = wire.CommandEnded
		}
		var expires time.Time
		if e.Command.Status == StatusSkipped {
			expires = e.Command.ExpiresAt
		}
		return store{c.Mesh}.publishOutcomes(ctx, outbox, []wire.Outcome{statusOutcome(cmd.ID, state, expires)})
	})
	s.Backoff.Cap = time.Minute
	s.Timeout = time.Minute
	s.Unordered = true
	return engine.BuiltIn(s)
}
