package meshtype

import (
	"fmt"
	"strings"
	"time"
)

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

// StreamState is the result of applying the topology to a stream, or to a bucket's stream KV_<bucket>.
type StreamState struct {
	Stream string
	State  string
	Err    error  // a [*TopologyError] if State is StreamDiffers
	Note   string // a remark about an accepted stream; usually ""
}

// States of a stream after the topology was applied.
const (
	StreamCreated = "created"
	StreamExists  = "exists"  // the stream already existed and matches
	StreamChanged = "changed" // the stream was changed; Note says how
	StreamDiffers = "differs" // the stream has other settings; Err lists them
	StreamFailed  = "failed"  // the lookup, creation or change failed

)

// TopologyError names a stream that exists with another configuration than the mesh
// needs. The mesh does not change it: correct the setting, or the stream.
type TopologyError struct {
	Stream  string
	Missing bool     // the stream does not exist
	Fields  []string // the differences, such as "max_bytes is 1048576, want 4294967296"
	Denied  error    // the *PermissionError that prevented creation; nil if creation was not tried
}

func (e *TopologyError) Unwrap() error { return e.Denied }

func (e *TopologyError) Error() string {
	switch {
	case e.Denied != nil:
		return fmt.Sprintf("mesh: stream %s does not exist, and this user may not create it: run `jetmesh topology apply` as the admin user (%v)", e.Stream, e.Denied)
	case e.Missing:
		return fmt.Sprintf("mesh: stream %s does not exist: run `jetmesh topology apply` as the admin user", e.Stream)
	}
	return fmt.Sprintf("mesh: stream %s differs from the configuration: %s; set the mesh's topology to match, or change the stream",
		e.Stream, strings.Join(e.Fields, "; "))
}
