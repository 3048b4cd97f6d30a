package meshtype

import "time"

// A RecordFilter selects failure records; fields that are set must all match.
type RecordFilter struct {
	Subscription, Consumer, EventType, AggregateType, AggregateID, IdempotencyKey, TraceID, Status string
	// UpdatedFrom is inclusive, and UpdatedTo is exclusive.
	UpdatedFrom, UpdatedTo time.Time
	// OwnersOnly leaves out failures in webhook queues, which do not fail the event.
	OwnersOnly bool
}

// A Summary is one group of the failure summary.
type Summary struct {
	Consumer, EventType, AggregateType, Status string
	Total, Retryable, Exhausted                int
	LastUpdatedAt                              time.Time
}

// Freshness says how current a view's data is.
type Freshness struct {
	AsOf  time.Time // the view includes everything stored up to this time; zero before the first load
	Stale bool      // the view may lack later changes
}

// Replays is the present state of the events or commands whose latest decision came from one job.
type Replays struct {
	Seen    int
	Pending int      // how many of Seen have no outcome yet
	Failed  []string // failed since the decision: <subscription>.<event id>, or a command's id
}

// A FailureVariant is the failures of a group whose errors have the same HTTP, SMTP, SQLSTATE and gRPC codes.
type FailureVariant struct {
	Key              string // the codes, such as "503", "23505" or "451/4.7.1"; "none" without any
	Total, Retryable int
	Sample           string // id of one of the latest events
	Error            string // the first 500 characters of that event's error
}
