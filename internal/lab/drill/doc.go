// Package drill breaks a whole mesh on purpose and then counts.
//
// Writers, relays and handlers run as processes of their own, each behind proxies of its own, beside a Postgres and
// one NATS server, or a cluster of three, that are processes too. A plan, which follows from a seed, a duration and
// the number of NATS servers alone, says which fault strikes whom and when. Then the faults stop, everything settles, and an oracle
// compares what the business committed with what was handled and with what the outbox says. The oracle
// uses none of the product: it reads the business's own tables, the journals that workers appended to, and
// the rows of the outbox by plain SQL.
//
// Two databases write to the same consumers, each with its own relays and admin server. Some events are scheduled, and some of those
// cancelled. One subscription has a Limit. One consumer has only a tap until halfway through. The events of another fail until a bulk job
// replays them, and each admin server is given such jobs throughout. Subscriptions are paused now and then.
//
// Two processes send webhooks from queues, to ordered and unordered endpoints. The receiver keeps its own ledger. After a wipe the drill
// creates the endpoints again and replays the missed events, as an operator would.
//
// When the faults have stopped, doctor must name all work that makes no progress for a minute. So that this check has something to
// find, the drill causes some stalls itself: see stalls.go.
//
// Some transactions also enqueue a compensation command. The relays' processes turn it into a document in NATS, and those of the handlers
// execute it. Each must be executed with success, although its documents are wiped with everything else. It may be executed again, as
// docs/guarantees.md says; such runs are counted, and not judged.
//
// Beside them lives the reference application, package jetmesh/examples/platform/demo, on a database with relays of its own: its customers are one process,
// its handlers two. In the end its books must balance.
//
// The first outbox is truncated, and its numbers begin anew, when everything in it is settled, and every command has ended: writers wait for that at a lock. The
// oracle keeps what it wants to know of the rows. Some events that are written afterwards have keys of before.
//
// In a failover of Postgres a standby takes over that has all events, since writers wait for that as well, and not all that became of them.
//
// Both servers run with other settings for a while, such as a read-only database or max_request_batch: see settings.go.
//
// Of a cluster one server at a time is broken, and the next one only when it has caught up. While a server that lost its store
// does so, lists that the product reads from the cluster must stay complete.
//
// Processes run on a standard library whose wall clock can be stepped from outside, one process at a
// time; the monotonic clock goes on as it does when an operator, or NTP, sets a machine's clock.
package drill
