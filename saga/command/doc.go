// Package command executes compensation commands: things to be done, or undone, once, in another service or by hand.
//
// A command is a document in the KV bucket mesh-commands, and the document is the truth. [Commands.Enqueue] stores one,
// [EnqueueTx] does so if and only if a Postgres transaction commits, and an [Executor] calls a [Handler] for it, until
// that returns nil.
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
// An operator moves a command, too: running from pending and failed, succeed and fail from pending, running and failed,
// replay from failed and skipped, skip from pending and failed. A skipped command never succeeds, a succeeded one is never
// skipped, and one that runs cannot be skipped. Everything else is refused with a [StateError].
//
// # Claims
//
// Each change of a document is a compare-and-set, and each claim and each decision of an operator raises its epoch. A claim
// ends with its lease; a handler that runs longer extends it. An executor whose lease has expired, or that an operator
// overruled, can no longer write: its result is dropped, and its handler's context ends with [ErrFenced]. The handler
// may have had its effect all the same, so handlers are idempotent by the command's key.
//
// A lease that ends without an outcome counts as a failure, [CodeClaimExpired]; the fifth in a row exhausts the command, as one
// that kills its process. All times in documents come from the clock of the NATS server, as [mesh.Mesh.Now] knows it, and
// compared with that alone.
//
// # Hints
//
// A message in the stream MESH_COMMANDS, mesh.commands.<consumer>.<commandType>, wakes an executor. It is a hint: it holds the
// id, and the document decides. A hint that comes twice finds nothing to do. One that is lost, by a crash between the two
// writes or with the stream's store, is published again by the sweep of an [Executor] or a [Sweeper]: they watch the
// headers of all documents for due commands.
//
// # Retention
//
// A command that succeeded or was skipped is forgotten by the server after the retention, 30 days by default, by a lifetime of
// its own message. Until then its key returns the existing command. A message that takes its place, as that of a
// replay, has none: an unsettled command is never forgotten. Rows of an outbox live shorter, so the event of an [EnqueueTx]
// that is delivered late does not bring a finished command back.
//
// When the bucket is half full, a [Sweeper] reduces the oldest commands that succeeded to the fields
// that keep them from being done again. When it is nine tenths full, new commands are refused with
// [ErrFull]: claims and outcomes of existing commands need the rest.
//
// # A lost store
//
// The documents go with JetStream's store. The row of a command that [EnqueueTx] wrote stays in its outbox until the command
// has ended, and then makes it again. The bridge and the sweeps report the command's status to the outbox. A
// restored command starts over as pending. Commands of [Commands.Enqueue] have no row.
package command
