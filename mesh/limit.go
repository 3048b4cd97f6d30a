package mesh

import "time"

// A Limit bounds the handlers of a subscription in all its processes together. Zero means no bound. An event that waits
// for the limit spends no attempt and none of its Timeout. While a process cannot reach NATS, it starts no handler.
type Limit struct {
	// Concurrency is how many handlers run at once. It is exact while every process reaches NATS. The slots of a process
	// that has been silent for AckWait go to the others, as its events do. A handler that ignores its Timeout keeps its
	// slot.
	Concurrency int
	// Rate is how many handlers start in the time Per (default 1 s), retries included; skipped events do not count. Starts
	// are evenly spaced, and idle time earns no burst. A process that stalls may catch up on 100 ms worth of starts at
	// once.
	Rate int
	Per  time.Duration
}

// Start is where a new tap begins; by default, an hour before its first start. It also gets the events that were not
// sent by then. A type that the tap adds later has its own start by the same rule, or starts at once if the tap is
// ordered.
type Start struct {
	New   bool      // start with events sent after the durable is created
	Since time.Time // start with events sent since this time
}
