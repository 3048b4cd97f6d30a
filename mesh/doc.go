// Package mesh is the JetStream side of jetmesh: it delivers events to handlers, at least once.
// Package outbox writes the events in a database transaction and publishes them; this package does not use Postgres.
//
// A service needs:
//
//   - [Connect] and [New], which make a [Mesh] with a [Config];
//   - [On], [OnRaw] or [Tap], which make a [Subscription] of a handler that gets a [Delivery] of an [Event];
//   - [Mesh.Handle] and [Mesh.Run], which run the subscriptions;
//   - [Permanent], [RetryAfter] and [Postpone], by which a handler steers its retries;
//   - [Keyf], for idempotency keys.
//
// The other methods of Mesh are for operators: streams, subscriptions, failure records and dead letters.
//
// Events are defined in package [jetmesh/mesh/event], and the operators' data in package [jetmesh/mesh/meshtype]. This
// package has aliases for their names; look there for the fields.
//
// # Failures
//
// A message is acked only after the handler's outcome is stored, so a crash repeats a step and loses nothing.
// After an error, a panic or a timeout the event is retried with [Backoff]. When its retries are used up, or the error
// is [Permanent], it becomes a [DeadLetter]. Its [Record] says how often it failed, why, and when it is tried again.
// An event whose handler keeps killing its process is dead-lettered as crash_loop.
//
// # Order
//
// A subscription with [Subscription.Ordered] handles the events of each aggregate (aggregate type
// and id) one at a time, in the order of the stream; different aggregates run side by side, up to
// Concurrency. Its durable says that it is ordered, so that relays publish the aggregate's events in
// the order of their commits.
//
//   - One of its processes is the active one and takes messages. Another takes over within a second when it
//     stops, and some 8 s after it was killed or cut off.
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
// Each subscription has a durable consumer on the server, whose position is checkpointed ([Checkpoint]). A durable that
// is lost is made again at its checkpoint, and the events acked since then run again. A consumer has one owner: a second
// one is refused. Before changing a name or the consumers in the code, change them on the server: outbox's
// Operator.Move, [Mesh.SetSubscription], [Mesh.RenameSubscription], [Mesh.RefilterSubscription],
// [Mesh.RemoveSubscription], or jetmesh subs.
//
// # Metrics and traces
//
// [Mesh.Collector] exports Prometheus metrics of handlers and their backlog; events create no series. Each attempt of a
// handler is an OpenTelemetry span below the one that wrote the event, see [Config].TracerProvider.
//
// Nothing in this package closes the connection it was given ([KeepConnected] makes its own), and
// nothing runs in the background except inside [Mesh.Run].
package mesh
