// Package sibling holds what package mesh shares with the other packages of this module, and with no program.
package sibling

// A Key is the argument of mesh.Mesh.Engine. Programs cannot import it, so the engine's steps may change with any release.
type Key struct{ _ struct{} }

// Only is the key.
var Only Key

// A Delivered is a message that a subscription was given, and may have acked.
type Delivered struct {
	Source, EventID string
	Generation      int
	StreamSeq       uint64
}

// WorkingOn names the attempt whose handler runs. It is stored in outcomes.
type WorkingOn struct {
	Generation int `json:"gen,omitempty"`
	Attempt    int `json:"att"`
}

// The states of a compensation command, as outcomes store them. Of two that differ the later one counts.
const (
	CommandMade  = "made"  // now, or earlier: then whatever was told since counts
	CommandOpen  = "open"  // it is still to be done, or again
	CommandEnded = "ended" // it succeeded or was skipped
)
