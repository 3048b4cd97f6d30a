package sibling

// Delivered identifies a message that was delivered to a subscription, which may have acked it.
type Delivered struct {
	Source, EventID string
	Generation      int
	StreamSeq       uint64
}

// WorkingOn identifies the attempt whose handler is running. It is stored in outcomes.
type WorkingOn struct {
	Generation int `json:"gen,omitempty"`
	Attempt    int `json:"att"`
}

// The states of a compensation command, as stored in outcomes. If two outcomes differ, the later one wins.
const (
	CommandMade  = "made"  // the command was created; never overrides a reported state
	CommandOpen  = "open"  // the command is pending, or pending again
	CommandEnded = "ended" // the command succeeded or was skipped
)
