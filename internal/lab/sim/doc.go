// Package sim runs the product through random histories, on fake time, with a real NATS server and a real Postgres.
// docs/developers/development.md says how to run it, and how to read a failure.
//
// [Generate] draws a [History] from a seed, and [Play] runs it in a world of processes that are sets of goroutines.
// After the last line all faults end, and the mesh must come to rest. Then an operator repairs what the runbook says, and
// all work must get done. The oracle knows the history, the answers to its calls, and what the handlers saw. It uses no
// product code to decide what is right. A run ends with a [Verdict].
//
// A feature is one file, with a value of type feature: its settings, operations, situations and rules. List it in
// features.
package sim
