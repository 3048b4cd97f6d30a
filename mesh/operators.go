package mesh

import (
	"errors"
	"time"

	"jetmesh/internal/natsx/kv"
)

// ErrConflict means that a record or document was changed concurrently. Read it again before deciding.
var ErrConflict = kv.ErrConflict

// ErrNoSubscription means that the server has no subscription with the given name.
var ErrNoSubscription = errors.New("mesh: no such subscription")

// A ChangeError refuses a change of subscriptions because of their present state.
type ChangeError struct{ Reason string }

func (e *ChangeError) Error() string { return "mesh: " + e.Reason }

// Settings are the fields of a [Subscription] that are stored in its durable. A zero field leaves the setting
// unchanged.
type Settings struct {
	AckWait time.Duration
	Ordered *bool
}

// A Move gives consumers to another owner. With all consumers it is a rename, or a merge if the other subscription
// exists; with some of them it is a split. If From and To are equal, the subscription moves to another database.
type Move struct {
	From, To  string        // subscription names
	Consumers []string      // default: all consumers of From
	Wait      time.Duration // how long to wait for running handlers; default 2 min
}

// Moved is the result of a [Move].
type Moved struct {
	Consumers []string
	Unsettled int  // events delivered to the former owner but not settled; the new owner gets them
	Already   bool // an earlier call had completed the move
}

// An Attempt is one run of a handler as a failure record, a dead letter and a command keep it.
type Attempt struct {
	Number       int           `json:"attempt"` // the attempt's number; a replay does not reset it
	Generation   int           `json:"generation,omitempty"`
	Instance     string        `json:"instance"`
	StartedAt    time.Time     `json:"startedAt"`
	Duration     time.Duration `json:"durationNs"`
	ErrorCode    string        `json:"errorCode,omitempty"`
	ErrorMessage string        `json:"errorMessage,omitempty"` // for a success, the text given to [Delivery.Note]
}
