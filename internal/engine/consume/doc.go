// Package consume runs subscriptions. A [Pool] has one runner for each subscription. The runner binds the
// subscription's durable, pulls messages and calls the handler. Once a message's outcome is stored, the runner answers
// the message: it sends an ack, a nak or a termination.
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
// A redelivery reads the event's failure record before it runs the handler. From the second delivery on, each start of
// the handler is first counted in that record. Five starts without an outcome mean that the handler kills its process,
// and the event is dead-lettered as crash_loop. An event with two such starts is a crash suspect. A runner runs one
// suspect at a time, so that one event is not blamed for a crash that another caused.
//
// # Order
//
// The relay keeps the order, by sending one message of an aggregate at a time. So every process of an ordered subscription
// pulls. It returns a message to its row if another delivery may have run it, and handles the events of a run one after
// another. Package internal/outbox/line has the protocol.
//
// # Files
//
//	pool serve runner bind supervise     the life of a subscription in a process
//	pull prefetch slots worker budget    fetching messages, and giving them to goroutines
//	suspects hung                        handlers that may kill their process, or do not return
//	delivery admit call settle           one message, and its three phases
//	facts record failurelog              what a delivery knows, and the failure record and the log that it leaves
//	handler                              the engine's side of a mesh.Delivery
//	exhaustion                           OnExhausted, with its protocol
//	outcomes heartbeat                   the writer of outcomes, acks and naks; keeping messages alive
//	recall                               lost deliveries and acks, see package recall
//	line line_run                        ordered subscriptions
//	pausegate connection*                the waits before a handler starts; see also package limiter
//	batch                                handlers that take several events, see package gather
//	fair*                                FairBy: a shorter prefetch, and the tenants' shares of the slots
//	unhandled                            events that get no handler here
//	repairs                              keeping order while a restored database is repaired; see also package markkeeper
//	database divided                     running only on the database that it is bound to; see also package binding
//	clash                                events whose key another action has had; see also package action
//	queue                                attempts at the events of webhook queues
//	meters collector* span               metrics and traces
//	process shapes registrar             what a process tells the mesh about itself
package consume
