// Package topics lets operators see and change which consumers subscribe to published events. `jetmesh topics` and the
// admin API are built on it. Services publish and subscribe with package outbox.
//
// Subscribers belong to the whole mesh and are stored in NATS. Each relay applies a change within a second, and stores a
// report about its log. So [Operator.List], [Operator.Subscribe], [Operator.Unsubscribe] and [Operator.Rebuild] need no
// database. A retention belongs to one outbox, and [Operator.SetRetention] needs only that database.
//
// # Rebuilding
//
// A rebuild delivers a subscriber's events again, in a new numbered run. With [RebuildOptions].Reset,
// [Operator.Rebuild] asks the relays to count the events that would be lost, and stores a reset request in NATS. One of
// the subscriber's processes then empties the read model and begins the run in one transaction; see package readmodel.
// Without Reset, the steps are:
//
//	pause ─▶ wait for the handlers ─▶ note the run ─▶ raise the run ─▶ wait until each outbox reports the run
//
// The note is a record in NATS of the run's number, its start, and the time at which the pause ends. While that pause
// lasts, no event of the run has been handled. A repeated call with the same start therefore continues the rebuild
// instead of beginning another.
package topics
