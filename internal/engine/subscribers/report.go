package subscribers

import "time"

// A Report is one outbox's account of its topics. Its relay stores it after a change, so that operators see the whole
// mesh without access to every database. It is stored; keep its JSON.
type Report struct {
	Source string    `json:"source"` // the outbox's id
	Name   string    `json:"name"`   // "database/schema", for people
	At     time.Time `json:"at"`
	// Epoch is the lease epoch of the relay that wrote the report. If the outbox has a later epoch, its active relay
	// writes no reports.
	Epoch int64 `json:"epoch,omitempty"`
	// Index is the revision of the [Index] up to which the relay has applied all subscribers.
	Index uint64                `json:"index"`
	Types map[string]TypeReport `json:"types,omitempty"`
	// Consumers lists only subscribers that are behind, are stopped, or have been rebuilt.
	Consumers map[string]Progress `json:"consumers,omitempty"`
}

// A TypeReport describes the log of one event type in one outbox.
type TypeReport struct {
	Published int64     `json:"published"` // events that have ever entered the log
	Kept      int64     `json:"kept"`      // events that are still in the log
	Oldest    time.Time `json:"oldest,omitzero"`
	Newest    time.Time `json:"newest,omitzero"`
	// PurgedUntil is when the newest purged event entered the log. A subscriber that starts earlier misses events.
	PurgedUntil time.Time     `json:"purgedUntil,omitzero"`
	Retention   time.Duration `json:"retention,omitempty"` // the retention in force; 0 means for ever
}

// Progress is how far an outbox has served one subscriber.
type Progress struct {
	// Run is the number of the subscriber's rebuilds that this outbox has applied. The relay reports a number once no
	// copy from before that rebuild can be published any more.
	Run int              `json:"run,omitempty"`
	Lag map[string]int64 `json:"lag,omitempty"` // by event type: events that are not copied yet
	// Stopped says why copying has stopped for longer than a moment: one of the constants below.
	Stopped string `json:"stopped,omitempty"`
}

// Values of Progress.Stopped.
const (
	StoppedUnsettled = "unsettled" // the subscriber's earlier copies are not handled yet
	StoppedExhausted = "exhausted" // too many of its copies are exhausted or held
	StoppedFailing   = "failing"   // its next copy cannot be inserted, as while an open transaction holds the key
)
