// Package outbox makes publishing an event part of a Postgres transaction. The event is delivered if, and only if, the
// transaction commits, and at least once. Package [jetmesh/mesh] declares events, and package [jetmesh/outbox/service]
// runs the handlers.
//
// Most services need only these ten names:
//
//   - [Client] is your way into the outbox. The examples call it box.
//   - [New] makes a client for pgx.
//   - [NewSQL] makes a client for database/sql.
//   - [NewORM] makes a client for an ORM, such as GORM.
//   - [Client.InTx] opens a transaction for you. You can also bring your own.
//   - [Client.Publish] adds events for whoever subscribes, now or later.
//   - [Client.Write] adds events for one consumer.
//   - [Handle] declares a handler whose effect in Postgres happens exactly once.
//   - [HandleBatch] does the same for a handler that takes many events at once.
//   - [Migrate] creates the tables, as `jetmesh migrate up` does.
//
// This code publishes an event and runs two subscribers:
//
//	var OrderPlaced = mesh.Topic[Order]{Type: "order.placed", AggregateType: "order"}
//
//	box := outbox.New(pool)
//	err := box.InTx(ctx, func(ctx context.Context, tx pgx.Tx) error {
//		_, err := box.Publish(ctx, tx, OrderPlaced.New(o.ID, o)) // beside your own statements
//		return err
//	})
//
//	err = service.Run(ctx, service.Config{DB: pool, NATSURL: url, Subscriptions: []mesh.Subscription{
//		outbox.Handle(box, OrderPlaced.Subscriber("loyalty", mesh.FromOldest), reward), // once, in a transaction
//		mesh.Handle(OrderPlaced.Subscriber("mail", mesh.FromNow), sendMail),            // at least once
//	}})
//
// # More for services
//
//   - [Client.WithSchema] sets the client's schema.
//   - [Client.Reschedule] and [Client.Cancel] change an event that waits for its NotBefore.
//   - [Client.CancelDebounced] deletes a debounced event that still waits.
//   - [Client.Recur] makes events on a schedule.
//   - [OnExhausted] calls a function in a transaction when an event finally fails.
//   - Package [jetmesh/outbox/outboxtest] runs your code against real servers in tests.
//
// # For operators
//
// A service needs none of these names.
//
//   - [NewRelay] makes the [Relay] that sends committed events to NATS. `jetmesh serve` and package service run one.
//   - [Get], [List] and [ListScheduled] read events. A [Schema] has the same methods for another schema.
//   - An [Operator] replays and skips events, and pauses and moves subscribers. The admin API can do more.
//
// # The life of a row
//
//	Write ──▶ pending ──▶ dispatching ──▶ dispatched        (final)
//	             │             │ ▲           ▲
//	             │             ▼ │ retry     │ a later attempt succeeds
//	             └──────────▶ failed ────────┘
//	      can never be         │
//	      sent                 └─ next_retry_at empty: exhausted
//
// A row is pending until the relay records that it has sent the event, and dispatching until its owner's outcome arrives. The relay
// records that only after 200 ms to 5 s, so most rows go straight from pending to dispatched. A row stays failed
// while a retry runs.
//
// The console, the command line and the admin API show seven states, which follow from these statuses:
//
//	state       status
//	scheduled   no row yet: the event waits for its NotBefore in another table
//	waiting     pending or dispatching
//	running     as waiting or retrying, while a process reports a handler at work on the event
//	retrying    failed, with next_retry_at
//	exhausted   failed, without next_retry_at
//	skipped     skipped
//	handled     dispatched
//
// An [Operator] also moves rows: a replay takes a failed or skipped row back to pending, and an unsettled row can be
// marked skipped, failed or dispatched. A row leaves dispatched in only four cases: its compensation command was lost,
// it failed after `jetmesh subs resend` sent it to its owner again, it was unowned and its consumer got an owner, or its
// subscriber's database was restored. internal/eventstate/changes.go lists every allowed change, and who makes it.
//
// The row, not the stream, guarantees delivery: if NATS loses a message or its outcome, the relay sends the event
// again. Events wait in the table while their consumer has no subscription or its owner lags; see [RelayConfig].MaxLag.
//
// # Effects once
//
// An event is delivered at least once. A handler made with [Handle] still has its effect in Postgres exactly once,
// because the effect commits together with a note in the inbox. The [Relay] purges old rows and notes; see
// [RelayConfig].
//
// # Order
//
// The events of each aggregate (type and id) are sent in commit order, whether they are written or published. Only one message
// of an aggregate is in flight at a time. Later events wait in their rows, also behind an exhausted event.
// [mesh.Subscription.Unordered] opts out.
//
// There is no order between two outboxes. A scheduled event takes its place when it is due. So does a debounced one, unless
// a later event of its aggregate ends its wait.
//
// # Consumers without an owner
//
// If a consumer has taps and no owner, the relay settles its written events without a message, and sets [Row].Unowned.
// When an owner appears, the relay makes these rows pending again in their next generation. Newer events of an ordered
// owner wait behind them.
//
// # Two outboxes
//
// An outbox gets a source id at migration, and the id is bound to its database. Relays refuse a copy of the database
// ([ErrCopy]) until the copy has taken the original's place or has an id of its own.
//
// If the stream reports a message as a duplicate, the relay compares the event with the stored message:
//
//   - The same event: it counts as sent.
//   - The same action, written to another outbox: the row is skipped.
//   - Another action with the same key: the event is sent under key, consumer and type.
//   - An earlier event of this outbox whose row is gone: the event is sent under its own id.
//
// # Metrics and traces
//
// [Relay.Collector] exports Prometheus metrics of the relay and the table.
// [Client.Write] starts an OpenTelemetry span with the provider of the context's span, or else the global
// provider. The row stores the trace context, so every send, attempt and replay of the event is a span below it.
//
// # Transaction pools
//
// Writers, handlers made with [Handle], reads and an [Operator] work through a proxy that pools transactions, such as
// pgbouncer with pool_mode = transaction. They keep no session state, but the driver may:
//
//   - With pgx, also through database/sql, set default_query_exec_mode to exec, cache_describe or simple_protocol.
//   - cache_statement, the default of pgx, needs pgbouncer 1.21 or later with max_prepared_statements above 0 (the
//     default since 1.24).
//   - describe_exec does not work: its two round trips may reach different sessions.
//   - lib/pq needs no setting inside a transaction. Like any driver that sends extra_float_digits, it needs that name
//     in pgbouncer's ignore_startup_parameters.
//
// A [Relay] and [Migrate] work through the proxy without such a setting. The relay receives no notifications there, and
// Migrate cannot build an index on a large outbox.
package outbox
