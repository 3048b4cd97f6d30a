package mesh

import "time"

// Topology is the size of a mesh's streams. Zero values mean the defaults.
type Topology struct {
	Replicas     int   // 1 or 3; default: same as the existing streams, else 3 on a cluster if the account has room, else 1
	MaxBytes     int64 // size of the events stream; default 4 GiB. A full stream pauses the relays
	MaxDeadBytes int64 // size of the dead-letter stream; default 1 GiB
	MaxLedger    int64 // bytes each for failure records, outcomes, the admin bucket and the audit log; default 512 MiB
	// MaxCommandBytes is the size of the bucket of compensation commands; default MaxLedger.
	MaxCommandBytes int64
	DedupeWindow    time.Duration // how long Nats-Msg-Id deduplicates; default 2 min, at least 100 ms
	// AuditRetention is how long the admin API's log of actions is kept; default 365 days. When it takes more than
	// MaxLedger, the oldest entries go earlier.
	AuditRetention time.Duration

	WebhookQueueBytes   int64 // size of all webhook endpoints' queues together; default MaxLedger, up to 512 MiB, or what fits
	WebhookQueueDepth   int64 // events in one endpoint's queue; default 10,000, at least 2
	WebhookFailureBytes int64 // size of the log of failed webhook requests; default MaxLedger, up to 128 MiB, or what fits
}
