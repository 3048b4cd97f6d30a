// Package registry keeps the subscriptions as the server knows them: their durables, checkpoints, claims, pauses and
// gaps. It also carries out the operators' commands that change them. Its documents lie in the bucket mesh-floors.
//
// # Checkpoints
//
// Each subscription has a durable consumer, whose position is checkpointed every ten seconds and when Run ends; an idle
// durable is checked every minute. A running subscription recreates its durable at the checkpoint if the durable was
// deleted, was reset by its server, or is beyond the stream's end ([Misplaced]). In a recreated stream the durable
// starts over. Events acked since the checkpoint run again.
//
// # Claims
//
// Names and consumers are claimed by compare-and-set before the durable is made. So if two owners of one consumer start
// in the same instant, one is refused.
//
// # Changes
//
// A command that changes running subscriptions takes a lock, stops their processes through an [Assignment], and keeps a
// journal, so that it can be run again after a failure.
package registry
