// Package readmodel empties a subscriber's read model for a rebuild, and keeps events of earlier runs out of it.
//
//	operator ─▶ request in NATS ─▶ one transaction: wait for handlers, empty, next run ─▶ run in NATS ─▶ relays copy
//
// The row in table read_model decides. Each handler reads it in its own transaction, under a shared lock that the emptying
// takes exclusively. So a copy of an earlier run has no effect, however late it arrives. The row also has the registration
// of its run, which every process writes back while NATS lacks it.
//
// Just before its commit, the emptying confirms the request in NATS. Until then an operator can cancel it.
package readmodel
