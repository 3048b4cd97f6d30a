package bench

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/wire"
	"jetmesh/mesh"
	"jetmesh/saga/command"
)

// failedTypes are the event types of the failed events. Half of the events have each type.
var failedTypes = [2]string{"order.failed", "order.lost"}

const (
	rowsPerInsert      = 50_000 // rows inserted per transaction
	maxUnackedStores   = 1000   // messages published before waiting for their acks
	failedAttemptCount = 10     // attempts recorded for each failed event or command
)

// fillStored stores the data of a long-running mesh: settled events, failed events spread among them, and failed
// commands. Each failed event has a delivery log, a failure record and a dead letter.
func (b *bench) fillStored(ctx context.Context) error {
	every := b.Stored / b.Failures
	for from := 0; from < b.Stored; from += rowsPerInsert {
		to := min(from+rowsPerInsert, b.Stored)
		if _, err := b.pool.Exec(ctx, b.schemaSQL(fillRows), from, to-1, every, b.Failures, failedTypes[:], b.payload, consumer, failedAttemptCount, b.Stored); err != nil {
			return fmt.Errorf("fill the outbox: %w", err)
		}
		b.logf("%d events of %d are stored", to, b.Stored)
	}
	for _, sql := range []string{fillFailures, fillAttempts, fillMeta, `vacuum (analyze) {{schema}}.failure`} {
		if _, err := b.pool.Exec(ctx, b.schemaSQL(sql)); err != nil {
			return fmt.Errorf("fill the outbox: %w", err)
		}
	}
	failed, err := b.failedEvents(ctx)
	if err != nil {
		return err
	}
	if len(failed) != b.Failures {
		return fmt.Errorf("%d events are failed, not %d", len(failed), b.Failures)
	}
	if err := b.store(ctx, len(failed), func(i int) (*nats.Msg, error) { return b.failureRecord(&failed[i]) }); err != nil {
		return err
	}
	if err := b.store(ctx, len(failed), func(i int) (*nats.Msg, error) { return b.deadLetter(&failed[i]), nil }); err != nil {
		return err
	}
	if err := b.store(ctx, b.Commands, b.failedCommand); err != nil {
		return err
	}
	b.logf("%d failures and %d commands are stored", b.Failures, b.Commands)
	return b.vacuumAndCheckpoint(ctx)
}

// fillRows inserts rows $1 to $2. Every $3-th row is failed, up to $4 rows. Only the failed rows use the consumer that
// has a durable.
const fillRows = `
insert into {{schema}}.outbox (id, consumer, event_type, aggregate_type, aggregate_id, idempotency_key, payload, content_type, trace_id,
	status, tracked_status, attempt, retry_count, error_code, error_message, locked_by, locked_at, started_at, duration_ms,
	created_at, updated_at, published_at, settled_at)
select md5('bench event ' || n)::uuid, case when failed then $7 else $7 || '-' || n % 9 end,
	case when failed then ($5::text[])[1 + (n / $3) % 2] else 'order.done-' || n % 20 end, 'order', 'ORDER-' || n / 3, $7 || ':order:create:' || n,
	$6, 'application/json', md5('bench trace ' || n / 3),
	case when failed then 'failed' else 'dispatched' end, case when failed then 'failed' end, case when failed then $8::int - 1 else 1 end, case when failed then $8::int else 0 end,
	case when failed then 'error' end, case when failed then 'order ' || n || ': the ledger is down' end, 'bench', at, at, 1.5, at, at, at, case when not failed then at end
from (select n, n % $3 = 0 and n / $3 < $4 as failed, now() - ($9::int - n) * interval '10 ms' as at from generate_series($1::int, $2::int) n) x`

// fillFailures updates the failed rows, because the schema records a failure only on an update.
const fillFailures = `update {{schema}}.outbox set attempt = attempt + 1 where tracked_status = 'failed'`

const fillAttempts = `
insert into {{schema}}.outbox_attempt (event_id, generation, attempt, instance, started_at, duration_ms, error_code, error_message)
select id, 0, attempt, 'bench', started_at, 1.5, error_code, error_message from {{schema}}.outbox where tracked_status = 'failed'`

const fillMeta = `update {{schema}}.meta set relay_low = (select max(seq) + 1 from {{schema}}.outbox)`

// A failedEvent is a failed row that fillStored inserted.
type failedEvent struct {
	mesh.Event
	At time.Time
}

func (b *bench) failedEvents(ctx context.Context) ([]failedEvent, error) {
	rows, err := b.pool.Query(ctx, b.schemaSQL(`select id::text, consumer, event_type, aggregate_type, aggregate_id, idempotency_key, trace_id, created_at
		from {{schema}}.outbox where tracked_status = 'failed' order by seq`))
	if err != nil {
		return nil, fmt.Errorf("read failed events: %w", err)
	}
	list, err := pgx.CollectRows(rows, func(row pgx.CollectableRow) (e failedEvent, err error) {
		err = row.Scan(&e.ID, &e.Consumer, &e.Type, &e.AggregateType, &e.AggregateID, &e.IdempotencyKey, &e.TraceID, &e.At)
		e.Payload = b.payload
		e.ContentType = mesh.DefaultContentType
		e.Source = b.source
		e.Time = e.At
		return e, err
	})
	if err != nil {
		return nil, fmt.Errorf("read failed events: %w", err)
	}
	return list, nil
}

// failedAttempts returns the attempt history for a failure record or a failed command.
func failedAttempts(at time.Time) []mesh.Attempt {
	return []mesh.Attempt{{Number: failedAttemptCount, Instance: "bench", StartedAt: at, Duration: 1500 * time.Microsecond, ErrorCode: mesh.CodeError, ErrorMessage: "the ledger is down"}}
}

func (b *bench) failureRecord(e *failedEvent) (*nats.Msg, error) {
	data, err := json.Marshal(meshtype.Record{
		EventID: e.ID, Subscription: consumer, Source: e.Source, Consumer: e.Consumer, EventType: e.Type, AggregateType: e.AggregateType, AggregateID: e.AggregateID,
		IdempotencyKey: e.IdempotencyKey, TraceID: e.TraceID, Status: meshtype.RecordFailed, RetryCount: failedAttemptCount, MaxRetries: failedAttemptCount, Exhausted: true,
		ErrorCode: mesh.CodeError, ErrorMessage: "the ledger is down", Attempts: failedAttempts(e.At), CreatedAt: e.At, UpdatedAt: e.At,
	})
	if err != nil {
		return nil, fmt.Errorf("encode a failure record: %w", err)
	}
	return &nats.Msg{Subject: "$KV." + b.mesh.Names.FailuresBucket() + "." + consumer + "." + e.ID, Data: data}, nil
}

func (b *bench) deadLetter(e *failedEvent) *nats.Msg {
	msg := e.Message(b.mesh.Names.DeadSubject(consumer, e.Consumer, e.Type), wire.DeadLetterID(e.ID, consumer, 0))
	for name, value := range map[string]string{"mesh-subscription": consumer, "mesh-error-code": mesh.CodeError, "mesh-error-message": "the%20ledger%20is%20down",
		"mesh-died-at": e.At.UTC().Format(time.RFC3339Nano), "mesh-retry-count": fmt.Sprint(failedAttemptCount)} {
		msg.Header[name] = []string{value}
	}
	return msg
}

func (b *bench) failedCommand(i int) (*nats.Msg, error) {
	at := time.Now().Add(time.Duration(i-b.Commands) * 10 * time.Millisecond).UTC()
	key := commandKey(i)
	id := command.CommandID(key)
	data, err := json.Marshal(command.Command{
		ID: id, Consumer: "bench-commands", Type: fmt.Sprintf("order.refund-%d", i%20), AggregateType: "order", AggregateID: fmt.Sprintf("ORDER-%d", i/3),
		IdempotencyKey: key, Payload: b.payload, ContentType: mesh.DefaultContentType, TraceID: fmt.Sprintf("%032x", i/3+1), MaxRetries: failedAttemptCount,
		Status: command.StatusFailed, RetryCount: failedAttemptCount, Exhausted: true, ErrorCode: mesh.CodeError, ErrorMessage: "the ledger is down",
		Attempts: failedAttempts(at), CreatedAt: at, UpdatedAt: at,
	})
	if err != nil {
		return nil, fmt.Errorf("encode a command: %w", err)
	}
	return &nats.Msg{Subject: "$KV." + b.mesh.Names.CommandsBucket() + "." + id, Data: data}, nil
}

func commandKey(i int) string { return fmt.Sprintf("%s:order:refund:%d", consumer, i) }

func commandID(i int) string { return command.CommandID(commandKey(i)) }

// store publishes n messages in groups, and waits for each group's acks.
func (b *bench) store(ctx context.Context, n int, message func(i int) (*nats.Msg, error)) error {
	for from := 0; from < n; from += maxUnackedStores {
		var acks []jetstream.PubAckFuture
		for i := from; i < min(from+maxUnackedStores, n); i++ {
			msg, err := message(i)
			if err != nil {
				return err
			}
			ack, err := b.js.PublishMsgAsync(msg)
			if err != nil {
				return fmt.Errorf("publish to %s: %w", msg.Subject, err)
			}
			acks = append(acks, ack)
		}
		for _, ack := range acks {
			select {
			case <-ctx.Done():
				return ctx.Err()
			case <-ack.Ok():
			case err := <-ack.Err():
				return fmt.Errorf("publish to %s: %w", ack.Msg().Subject, err)
			}
		}
	}
	return nil
}
