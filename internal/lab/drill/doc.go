// Package drill injects faults into a whole mesh, and then checks that every guarantee held.
//
// Writers, relays and handlers run as separate processes, each behind its own proxies. Postgres and one or three NATS
// servers run as processes too. A plan says which fault hits which target, and when. It depends only on a seed, a
// duration and the number of NATS servers. After the last fault, the drill waits for all events to settle. An oracle
// then compares the committed events with the handled events and with the outbox. The oracle uses no product code: it
// reads the business tables, the workers' journals and the outbox rows directly.
//
// # Workload
//
// Two databases write to the same consumers, each with its own relays and admin server. Some events are scheduled, and
// some of these are cancelled. One subscription has a Limit. An ordered tap listens to two consumers, and one of them
// has no owner until halfway through. Another consumer's events fail until a bulk job replays them, and each admin server
// runs such jobs throughout. Subscriptions are paused now and then.
//
// Two of the three handler processes, and the reference application's handlers, have a Tenant and a pool of four
// connections. The third has neither, and sets its own MaxAttempts and Timeout. All shorten their backoff and their
// waits after a crash, so that work ends within the drill.
//
// Both databases also publish events of two types. Subscribers with ordered transactional handlers join at seeded times, and in
// the middle of failovers and wipes. Each writes its effects to a ledger. See subscribers.go and ledger.go.
// In two of the three handler processes, the transactional handlers and these subscribers take batches.
//
// Both databases start flows of three requests and an awaited event. The participants are in both databases, and one
// is a function in SQL. Some refuse, stay silent, or let the undo overtake the request. See flows.go. One admin server
// traces these flows in all outboxes throughout. See traces.go.
//
// Two processes send webhooks from queues to ordered and unordered endpoints, and the receiver records them. After a
// wipe or a power cut, the endpoints and their events must come back with no operator.
//
// Some transactions also enqueue a compensation command. A relay stores it in NATS, and a handler process executes it.
// Each command must succeed, even if a wipe removes it from NATS. As docs/reference/promises.md says, a command may run more
// than once, so repeats are counted but allowed.
//
// The reference application, jetmesh/examples/platform/demo, runs alongside with its own database and relays. One
// process acts as its customers and two run its handlers. At the end, its books must balance.
//
// # Going back in time
//
// The oracle assumes that no committed event vanishes. So each [Rewind] has a small mesh of its own, on the same NATS: a
// shop that numbers its orders from a sequence, and a ledger with two transactional subscribers. One of the two
// databases goes back while everything runs, and the drill then acts as the operator. See rewind.go and rewindrules.go.
//
// After a Failover, the drill runs `jetmesh recover` once the product says that a subscription waits. See operator.go.
//
// # Faults
//
// [Kind] lists the faults. Some need more explanation:
//
//   - Truncate blocks the writers, waits until all events and commands have ended, empties the first outbox and
//     restarts its sequence. The oracle keeps a copy of the rows. Some later events reuse earlier idempotency keys.
//   - Failover blocks the writers too, so the promoted standby has all events but lacks some of their outcomes.
//   - Isolate lasts 40 s. Postgres has no other fault meanwhile.
//   - Vanish lasts until Postgres has freed the handler's notes, which must take less than a minute. Postgres has no
//     other fault meanwhile.
//   - Settings runs a server with unusual settings, such as a read-only database or max_request_batch. See settings.go.
//   - In a cluster, only one server has a fault at a time, and the next fault waits until it has caught up. While a
//     server that lost its store catches up, the product's listings must stay complete.
//   - Clock steps one process's wall clock, through a patched standard library. The monotonic clock is unaffected, as
//     when an operator or NTP sets a machine's clock.
//
// After the faults, doctor must report all work that makes no progress for a minute. The drill causes some stalls
// itself, so that this check has something to find. See stalls.go.
package drill
