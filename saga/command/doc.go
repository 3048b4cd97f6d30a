// Package command executes compensation commands: actions that another service or an operator must carry out once,
// typically to undo an earlier step.
//
// Each command is a document in the KV bucket mesh-commands, which is the source of truth. [Commands.Enqueue] stores a
// command, [Write] stores it if and only if a Postgres transaction commits, and an [Executor] calls its [Handler]
// until the handler returns nil.
//
// # The life of a command
//
//	           claim                  nil
//	pending ──────────▶ running ──────────────▶ succeeded      (absorbing)
//	 ▲   │ ▲           ▲ │  ▲ └─┐ lease over: claimed again,
//	 │   │ │    retry  │ │  └───┘ counts as a failure
//	 │   │ │           │ ▼ error
//	 │   │ └──────── failed          no retry left: exhausted, and stays so
//	 │   │  replay     │
//	 │   │ skip        │ skip
//	 │   ▼             │
//	 └─ skipped ◀──────┘
//	replay
//
// An operator can also change the status: mark a pending or failed command as running; mark a pending, running or
// failed one as succeeded or failed; replay a failed or skipped one; skip a pending or failed one. So a skipped command
// never succeeds, and a running or succeeded one is never skipped. Any other decision is refused with a [StateError].
//
// # Claims
//
// Each change of a document is a compare-and-set, and each claim and each operator decision raises its epoch. A claim
// has a lease, which the executor renews while the handler runs. If the lease expires or an operator overrules the
// claim, the executor can no longer write: its result is dropped, and its handler's context ends with [ErrFenced]. The
// handler may still have had its effect, so handlers must be idempotent by the command's key.
//
// A lease that expires without a result counts as a failure with the code [CodeClaimExpired]. The fifth in a row
// exhausts the command, since it probably crashes its process. An executor runs the commands whose last lease expired
// one at a time, so a command that keeps crashing costs each other command at most one attempt.
//
// All times in documents come from the NATS server's clock, see [mesh.Mesh.Now], and are compared only with that clock.
//
// # Hints
//
// A message on mesh.commands.<consumer>.<commandType>, in the stream MESH_COMMANDS, wakes an executor. The message is
// only a hint: it holds the command's id, and the executor reads the document to decide what to do. So a duplicate hint
// is harmless. A hint can be lost, by a crash between the two writes or with the stream's store. Each [Executor] and
// [Sweeper] therefore watches the headers of all documents, and sends the hints of due commands again.
//
// # Retention
//
// A succeeded or skipped command is written with a message TTL, so the server deletes it after the retention, 30 days
// by default. Until then, enqueuing the same key returns the existing command. A replay writes a message without a TTL:
// unsettled commands never expire. Outbox rows have a shorter retention, so a late event from [Write] cannot
// recreate a finished command.
//
// When the bucket is half full, a [Sweeper] trims the oldest succeeded commands to the fields that prevent a second
// execution. When it is 90% full, new commands are refused with [ErrFull], because claims and results of existing
// commands need the remaining space.
//
// # A lost store
//
// If JetStream's store is lost, the documents are lost with it. A command written by [Write] is then recreated from
// its outbox row, and starts over as pending. The row is kept until the bridge or a sweep reports that the command has
// settled. A skipped command can be replayed, so its row is kept until the command expires. An admin server gives
// the other commands such a row: its own at once, and those of [Commands.Enqueue] if they are unfinished after a minute.
package command
