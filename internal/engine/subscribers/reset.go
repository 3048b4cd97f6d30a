package subscribers

import (
	"time"

	"jetmesh/internal/clockskew"
)

// ResetLifetime is how long processes try to carry out a [Reset]. It is longer than a handler's default Timeout,
// because a reset waits for the running handlers.
const ResetLifetime = 15 * time.Minute

// A Reset asks a subscriber's processes to empty its read model and begin a new run. No relay keeps a copy of the
// request, so if NATS loses it, the waiting operator's command stores it again. Its JSON must stay compatible.
type Reset struct {
	ID    string    `json:"id"`
	From  string    `json:"from"` // the start as the operator gave it
	Start time.Time `json:"start,omitzero"`
	After int       `json:"after"` // the highest run that the outboxes have reported
	Until time.Time `json:"until"` // the request expires at this time

	Run   int    `json:"run,omitempty"`   // the new run; set once the read model is empty
	Error string `json:"error,omitempty"` // the error of the latest attempt to empty the read model
	// Told means that the operator has seen the success or, without a Run, has cancelled the request. Repeating the
	// command then starts a new reset.
	Told bool `json:"told,omitempty"`

	Unforced   bool      `json:"unforced,omitempty"`   // the reset also waits for the end of a deploy
	FailedAt   time.Time `json:"failedAt,omitzero"`    // of Error
	Blocked    bool      `json:"blocked,omitempty"`    // Error only says that another transaction uses the read model
	Committing bool      `json:"committing,omitempty"` // a process has begun to commit, so it is too late to cancel
}

// AskedAt returns when the request was made, unless it was cancelled.
func (r Reset) AskedAt() time.Time { return r.Until.Add(-ResetLifetime) }

// Cancel ends the request by its expiry.
func (r *Reset) Cancel(now time.Time) {
	r.Until = now.Add(-clockskew.Topics).UTC()
	r.Told = true
}

// IsCancelled reports whether an operator has called the request off.
func (r Reset) IsCancelled() bool { return r.Told && r.Run == 0 }

// IsOpen reports whether the request still waits for a process.
func (r Reset) IsOpen(now time.Time) bool { return r.ID != "" && r.Run == 0 && now.Before(r.Until) }

// A Survey asks each relay to count the events that a rebuild from Start would not deliver again. It is stored in NATS,
// so its JSON must stay compatible.
type Survey struct {
	ID    string    `json:"id"`
	Start time.Time `json:"start,omitzero"`
	Until time.Time `json:"until"` // the operator stops waiting for answers at this time
}

// A Loss is an outbox's answer to a [Survey].
type Loss struct {
	Survey  string `json:"survey"`
	Written int64  `json:"written,omitempty"` // outbox rows of events that were written directly to the consumer
	Earlier int64  `json:"earlier,omitempty"` // logged events from before the start, or of unsubscribed types
	// PurgedWritten is a time by which the written events without a row had been settled; zero if there are none.
	PurgedWritten time.Time `json:"purgedWritten,omitzero"`
}

// Restart begins the given run, in which the events of all subscribed types are delivered again from start.
func (s *Subscriber) Restart(run int, start, now time.Time) {
	s.Run = run
	for _, eventType := range s.Active() {
		s.Change(eventType, Topic{Start: start}, now)
	}
}
