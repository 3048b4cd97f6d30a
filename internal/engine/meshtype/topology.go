package meshtype

import (
	"fmt"
	"strings"
)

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
