// Package topics lets operators see and change who subscribes to published events. It is what `jetmesh topics` and the
// admin API call. Services publish and subscribe with package outbox.
//
// Subscribers belong to the whole mesh and are stored in NATS. Each relay applies a change within a second, and stores a
// report about its log. So [Operator.List], [Operator.Subscribe], [Operator.Unsubscribe] and [Operator.Rebuild] need no
// database. A retention belongs to one outbox, and [Operator.SetRetention] needs only that database.
//
// # Rebuilding
//
// With a reset, the operator has the relays count what would be lost, and stores a request. The subscriber's database
// decides the rest; see package readmodel. Without a reset, the steps are these:
//
//	pause ─▶ wait for the handlers ─▶ note the run ─▶ raise the run ─▶ wait until each outbox reports the run
//
// The note holds the run, the start and the end of the pause. While that pause lasts, no event of the run was handled,
// so a repeated call with the same start continues the rebuild instead of beginning another.
package topics
