// Package consume runs subscriptions. A [Pool] has one runner for each. The runner binds the subscription's durable,
// pulls messages, calls the handler, and answers each message once its outcome is stored.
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
//	           └────────────┘ Permanent        │ exhausted │─▶ dead letter ─▶ outcome ─▶ terminate
//	                                           └───────────┘
//
// A message is acked, nak'd or terminated only after its outcome is stored in the
// outcomes stream, so a crash at any arrow repeats the step and loses nothing. The
// outbox the event came from settles the event's row by that outcome.
//
// # Redeliveries
//
// A redelivery reads the event's failure record before it runs the handler. From the second delivery on, a start is
// recorded first: five starts without an outcome mean that the handler kills its process, and the event is
// dead-lettered as crash_loop. Of events with two such starts a process runs one at a time, so that none is blamed for
// another.
//
// # Order
//
// One process of an ordered subscription holds its lease and takes messages. It keeps the unacked messages of each
// aggregate in a queue, and starts only the first of each. A successor has the server redeliver the unacked
// messages at once, and starts handlers when it holds them all. The comment of type order says why that keeps the
// order.
//
// # Files
//
//	pool serve runner bind supervise     the life of a subscription in a process
//	pull prefetch slots worker budget    fetching messages, and giving them to goroutines
//	suspects hung                        handlers that may kill their process, or do not return
//	delivery admit redelivery attempt    one message, up to the handler's result
//	answer outcomes heartbeat            outcomes, acks and naks
//	recall                               lost deliveries and acks, see package recall
//	order*                               ordered subscriptions
//	limit* pausegate connection*         the waits before a handler starts
//	batch                                handlers that take several events, see package gather
//	tap passover unhandled skip          events that get no handler here
//	queue                                attempts at the events of webhook queues
//	meters collector* span               metrics and traces
//	process shapes registrar             what a process tells the mesh about itself
package consume
