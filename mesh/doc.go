// Package mesh is the JetStream side of jetmesh: events and their form on the
// wire, idempotency keys, streams, and subscriptions that run handlers.
//
// It does not use Postgres. Package outbox writes events in a database transaction and
// publishes them; this package delivers them, at least once.
//
// A service needs [Event], a subscription ([On], [Tap]), [New] and [Mesh.Run]. [Record], [Outcome], [View], [Queue] and [Names]
// are the engine's data: packages outbox, webhook and admin use them, and take its steps through [Mesh.Engine].
//
// # The life of a delivery
//
//	           ┌────────────┐ nil              ┌───────────┐
//	message ──▶│  handler   │─────────────────▶│ succeeded │─▶ outcome ─▶ ack
//	           └────────────┘                  └───────────┘
//	                 │ error, panic, timeout, no handler
//	                 ▼
//	           ┌────────────┐ retries left     ┌───────────┐
//	           │   record   │─────────────────▶│  failed   │─▶ outcome ─▶ nak with delay
//	           │ retryCount │                  └───────────┘
//	           │     + 1    │ exhausted or     ┌───────────┐
//	           └────────────┘ [Permanent]      │ exhausted │─▶ dead letter ─▶ outcome ─▶ terminate
//	                                           └───────────┘
//
// A message is acked, nak'd or terminated only after its outcome is stored in the
// outcomes stream, so a crash at any arrow repeats the step and loses nothing. The
// outbox the event came from settles the event's row by that outcome.
//
// # Failures
//
// An event that failed has a record: how often, why, when it is tried again. The record decides.
// A redelivery looks at it before it runs the handler; an operator's decision raises its generation by
// compare-and-set, and a message of a lower generation is acked and not handled. From
// the second delivery on a start is recorded before the handler runs: five starts without an
// outcome mean that the handler kills its process, and the event is dead-lettered as crash_loop.
// Of events with two such starts a process runs one at a time, so that none is blamed for another.
//
// # Order
//
// A subscription with [Subscription.Ordered] handles the events of each aggregate (aggregate type
// and id) one at a time, in the order of the stream; different aggregates run side by side, up to
// Concurrency. Its durable says that it is ordered, so that relays publish the aggregate's events in
// the order of their commits.
//
//   - One of its processes is the active one and takes messages. Another takes over within a second when it
//     stops, and some 8 s after it was killed or cut off. The successor has the server redeliver
//     the unacked events at once, and starts handlers when it holds them all.
//   - An event that failed blocks its followers until it succeeds, is exhausted, or an operator skips it.
//     An exhausted one is a dead letter like any other: its followers go on. [Mesh.Blocked] lists
//     the blocked aggregates. Followers wait in the active process, up to 100,000 messages of the
//     subscription, most without their content; beyond that the others wait too.
//   - A handler that was given up at its timeout keeps its aggregate until it returns.
//   - The order is that of first successes. An event may run again later, as ever: after a crash, or
//     when it was published twice. A replay runs when the operator requests it, after the events published
//     before it, and never beside another event of its aggregate.
//   - A handler that runs while its process is stopped, or loses the lease, may go on beside the next
//     process's. Its context ends when the process notices. Nothing is started in such a process.
//
// # Pauses and limits
//
// Before a handler starts, its event waits for the subscription's [Limit], and the process checks that the subscription is not paused
// ([Mesh.PauseSubscription]). Neither wait is an attempt. A process that has heard nothing from NATS for 1.5 s starts no handler.
//
// # Taps and checkpoints
//
// A subscription owns its consumers: its handler's result is the event's status. A tap ([Tap])
// listens beside the owner, with progress, records, dead letters and retries of its own, and tells
// the outbox nothing. Nothing is held back for taps; the events that a tap missed are counted ([Gap]) and can be
// published to it again from the outbox. So can the events that it passed over, because it had never handled their type.
//
// Each subscription has a durable consumer on the server, whose position is checkpointed ([Checkpoint]) every
// ten seconds and when Run ends; an idle durable is checked every minute. A running subscription recreates its durable at
// the checkpoint if the durable was deleted, was reset by its server, or is beyond the stream's end. In a recreated stream
// the durable starts over. Events acked since the checkpoint run again. Names and consumers are claimed by compare-and-set,
// so of two owners of one consumer that start in one instant one is refused. Before changing a name or the consumers in the
// code, change them on the server: outbox's Operator.Move, [Mesh.SetSubscription], [Mesh.RenameSubscription],
// [Mesh.RefilterSubscription], [Mesh.RemoveSubscription], or jetmesh subs.
//
// # Metrics and traces
//
// [Mesh.Collector] exports Prometheus metrics of handlers and their backlog; events create no series. Each attempt of a
// handler is an OpenTelemetry span below the one that wrote the event, see [Config].TracerProvider.
//
// Nothing in this package closes the connection it was given ([KeepConnected] makes its own), and
// nothing runs in the background except inside [Mesh.Run].
package mesh
