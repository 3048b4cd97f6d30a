// Package owedreplay stores the replays that webhook endpoints are owed after NATS has lost their waiting events.
//
// A restore stores the [Replay] before the endpoint, so an interruption cannot lose it. It ends when every outbox has
// finished a job that covers it, when an operator declines it, or with its endpoint. If an outbox had purged events of
// the period, the Replay stays until an operator accepts that, by a job with a later start or by declining.
//
// A Replay is not a gap, which admin servers refill by themselves: it repeats delivered events too, so an operator must
// decide.
package owedreplay
