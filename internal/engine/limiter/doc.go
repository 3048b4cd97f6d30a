// Package limiter enforces a subscription's Limit across all its processes.
//
// The processes share one document in NATS, in which each reserves concurrency slots and start times. A [Limiter] makes
// one process's reservations, and hands them out as permits. A delivery calls Acquire, then Use when its handler starts,
// and finally Release.
package limiter
