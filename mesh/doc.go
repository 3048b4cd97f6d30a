// Package mesh declares events, and handlers that get them at least once. Package [jetmesh/outbox] writes events in a
// Postgres transaction, and package [jetmesh/outbox/service] runs the handlers.
//
// Most services need only these nine names:
//
//   - [Topic] declares an event type and its payload.
//   - [Event] is what you publish. [Topic.New] makes one.
//   - [Keyf] builds an event's idempotency key, so that a repeated action makes no second event.
//   - [Handle] declares a handler, usually for the route that [Topic.Subscriber] returns.
//   - [From] says where a new subscriber starts: [FromOldest], [FromNow] or [FromTime].
//   - [Delivery] is what a handler gets: the event and its decoded payload.
//   - [Subscription] is what Handle returns. Its fields set retries, concurrency and order.
//   - [Permanent] marks a handler's error as not worth a retry.
//   - [Postpone] makes an event wait without counting an attempt.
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
// For an effect in Postgres that happens exactly once, use [jetmesh/outbox.Handle] in place of [Handle].
//
// # More for services
//
//   - A [Route] selects a handler's events. Besides [Topic.Subscriber], [Topic.For] and [RawRoute] make one.
//   - [HandleBatch] declares a handler that takes many events at once.
//   - [Tap] makes a subscriber that gets copies of another subscriber's events.
//   - [RetryAfter] sets the time of the next retry. [OnExhausted] calls a function when an event finally fails.
//   - A program that makes its own connection uses [Connect], [New] and [Mesh.Handle], and then
//     [jetmesh/outbox/service.HandlersOf].
//
// This package only declares. Operators use the jetmesh command, the admin API's [jetmesh/admin/client], or
// [jetmesh/outbox.Operator].
//
// # Failures
//
// A message is acked only after the handler's outcome is stored, so a crash repeats a step and loses nothing.
// After an error, a panic or a timeout the event is retried with [Backoff]. When its attempts and its RetryFor are used
// up, or the error is [Permanent], the event is exhausted, and NATS keeps a copy as a dead letter. The event's failure record
// has the failure count, the errors and the time of the next retry. An event whose handler keeps killing its process is
// exhausted with the code crash_loop.
//
// # Order
//
// A subscription handles the events of each aggregate (aggregate type and id) one at a time, in
// the order of their commits. Different aggregates run side by side, in all its processes. The relay keeps that order, so
// there is none between two outboxes. [Subscription.Unordered] opts out.
//
//   - A retrying, postponed or exhausted event holds the later events of its aggregate in the outbox, until it succeeds
//     or an operator skips it.
//   - A handler that outlives its timeout holds its aggregate until it returns.
//   - After a crash, the aggregates that the process had wait for AckWait. Their latest events may then run again, in order.
//   - If a process is frozen for longer than AckWait, its running handler may overlap with a later event's.
//   - A flow's own messages, compensation commands and recurring events wait for no other event.
//
// # Topics
//
// A service registers the route of [Topic.Subscriber] in NATS, with its start ([From]), before handlers begin. The relay
// of each outbox then gives the consumer a copy of each event, which is handled like a written one. The registration
// outlives the process; only an operator removes it.
//
// # Pauses and limits
//
// Before a handler starts, its event waits for the subscription's [Limit], and the process checks that the subscription
// is not paused. Neither wait is an attempt. A process that has heard nothing from NATS for
// 1.5 s starts no handler.
//
// # Owners and checkpoints
//
// A subscription owns its consumers: its handler's result is the event's status. A [Tap] owns the consumers of its copies.
//
// Each subscription has a durable consumer on the server, whose position is checkpointed. A lost durable
// is recreated at its checkpoint, and the events acked since then run again. A consumer has one owner: a second one is
// refused. Before changing a name or the consumers in the code, change them on the server, with `jetmesh subs` or
// outbox's Operator.Move.
//
// # Metrics and traces
//
// A service exports Prometheus metrics of handlers and their backlog; events create no series. Each attempt of a
// handler is an OpenTelemetry span, a child of the span that wrote the event, see [Config].TracerProvider.
//
// Nothing in this package closes the connection it was given, or runs a handler.
package mesh
