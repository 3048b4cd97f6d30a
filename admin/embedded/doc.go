// Package embedded runs a whole mesh inside one service, with Postgres as the only server.
//
//	err := embedded.Run(ctx, embedded.Config{DB: pool, Dir: "/var/lib/shop", Subscriptions: subs})
//
// [Run] migrates the outbox, starts a NATS server in a folder, and runs the relay, the handlers and the console.
//
// One instance is active for each schema, because two NATS servers would split the failure records and the order.
// Other instances wait, and can write events meanwhile. The active instance holds a lease, which is a row in Postgres
// and so outlives connections:
//
//	           the lease is free, or 20 s old
//	waiting ─────────────────────────────────▶ active ── ctx ends ─▶ drain, stop NATS, free the lease
//	   ▲                                         │
//	   └──────────── stop NATS at once ◀─────────┘ no renewal for 10 s
//
// The folder keeps failure records and dead letters, so give each new instance the same folder. With
// another folder an instance logs a warning and starts with an empty store; unsettled events are sent again. A
// store of another database is set aside.
//
// The console always needs a token. The first start writes one into the folder.
package embedded
