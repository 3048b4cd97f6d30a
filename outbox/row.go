package outbox

import (
	"time"

	"jetmesh/internal/operator"
	"jetmesh/internal/outbox/store"
	"jetmesh/mesh"
)

// The statuses of a row. They are stored in the table and appear in the admin API.
const (
	StatusPending     = store.StatusPending     // committed, not known to be sent
	StatusDispatching = store.StatusDispatching // sent, not settled
	StatusDispatched  = store.StatusDispatched  // its owner's handler succeeded
	StatusFailed      = store.StatusFailed      // the last attempt failed; NextRetryAt is nil when exhausted
	StatusSkipped     = store.StatusSkipped     // skipped by an operator, or as a duplicate of another outbox's event
	StatusScheduled   = store.StatusScheduled   // waits for its NotBefore; [ListScheduled] finds it, [Get] and [List] do not
)

// A Row is an event in its outbox. It also has the fields of its [mesh.Event].
type Row struct {
	mesh.Event
	Seq          int64 // may still rise at commit, if another transaction writes to the aggregate meanwhile
	Status       string
	Attempt      int // number of the last attempt that was applied, within the event's generation
	RetryCount   int
	NextRetryAt  *time.Time
	ErrorCode    string
	ErrorMessage string
	LockedBy     string // the instance that ran the last attempt
	LockedAt     *time.Time
	StartedAt    *time.Time // start of the last attempt
	Duration     time.Duration
	StreamSeq    int64  // sequence of the event's message in the events stream; 0 if unknown
	DuplicateOf  string // id of another outbox's event with the same action, or of a replacement; see [Row.ReplacedBy]
	Unowned      bool   // only taps have received the event; an owner that starts before the row is purged gets it
	// Held is set for a pending event that waits behind an earlier event of its aggregate; see
	// [mesh.Subscription.Unordered]. HeldBy is the id of that event, or "" if it has just been settled. Only [Get] and
	// [List] set both.
	Held        bool
	HeldBy      string
	CreatedAt   time.Time
	UpdatedAt   time.Time
	PublishedAt *time.Time
	SettledAt   *time.Time
}

// ReplacedBy returns the id of the event that an operator wrote in place of this one, or "".
func (r Row) ReplacedBy() string { return store.Row(r).ReplacedBy() }

// Replaces returns the id of the event that this one replaces, or "".
func (r Row) Replaces() string { return store.Row(r).Replaces() }

// An Attempt is a failed attempt in the delivery log; the successful attempt is stored in the row. An attempt without
// an ErrorCode is a late success: its handler was still running when an operator replayed, skipped or marked the event.
type Attempt struct {
	Generation   int
	Attempt      int
	Instance     string
	StartedAt    time.Time
	Duration     time.Duration
	ErrorCode    string
	ErrorMessage string
}

func convert[From, To any](all []From, one func(From) To) []To {
	if all == nil {
		return nil
	}
	converted := make([]To, len(all))
	for i := range all {
		converted[i] = one(all[i])
	}
	return converted
}

func attemptsOf(all []operator.Attempt) []Attempt {
	return convert(all, func(a operator.Attempt) Attempt { return Attempt(a) })
}
