// Package failover lets a relay's session go on while a NATS cluster changes leaders or moves the relay to another
// server.
//
// A new session first checks whether NATS has lost data, and waits for every stream of the mesh to do so. That is not
// needed after a move within a running cluster. So the session goes on after a reconnect if all of this holds:
//
//   - The events stream is replicated.
//   - The connection was back within seconds, which is too soon to restore the servers' stores.
//   - The stream is the same one, and still holds the last message that the session knows of.
//
// Any other reconnect ends the session.
//
// A leader that steps down or dies never answers the publishes that it had not committed. A [Watch] notices the new
// leader, so that the relay repeats them before their timeout. [RecallOutcomes] does the same for lost deliveries of
// outcomes.
package failover
