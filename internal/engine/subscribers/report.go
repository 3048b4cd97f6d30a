package subscribers

import (
	"encoding/json"
	"maps"
	"slices"
	"time"
)

// A Report describes the topics of one outbox. The outbox's relay stores it after each change, so that operators can
// see the whole mesh without access to every database. It is stored in NATS, so its JSON must stay compatible.
type Report struct {
	Source string    `json:"source"` // the outbox's id
	Name   string    `json:"name"`   // "database/schema", for people
	At     time.Time `json:"at"`
	// Epoch is the lease epoch of the relay that wrote the report. If the outbox has a later epoch, another relay is
	// active now and has written no report.
	Epoch int64 `json:"epoch,omitempty"`
	// Index is the revision of the [Index] up to which the relay has applied all subscribers.
	Index uint64                `json:"index"`
	Types map[string]TypeReport `json:"types,omitempty"`
	// Consumers lists only subscribers that are behind, are stopped, lack a history, or have been rebuilt.
	Consumers map[string]Progress `json:"consumers,omitempty"`

	Head             int64         `json:"head,omitempty"`             // the highest position in the log
	DefaultRetention time.Duration `json:"defaultRetention,omitempty"` // of types without a retention of their own

	// OmittedTypes counts the types that did not fit into the report; see [Report.Fit]. OmittedPurgedUntil is the
	// latest PurgedUntil among them.
	OmittedTypes       int       `json:"omittedTypes,omitempty"`
	OmittedPurgedUntil time.Time `json:"omittedPurgedUntil,omitzero"`
}

// PurgedUntil returns the [TypeReport.PurgedUntil] of an event type. If the report may have omitted the type, it
// returns an upper bound.
func (r Report) PurgedUntil(eventType string) time.Time {
	if t, listed := r.Types[eventType]; listed {
		return t.PurgedUntil
	}
	return r.OmittedPurgedUntil
}

// Fit returns a copy of the report that is shortened to at most maxBytes of JSON. It omits event types, together with
// their lags, starting with the types that have no subscriber. Each consumer's Run and Stopped are always kept, even if
// the report then remains too large.
func (r Report) Fit(maxBytes int, subscribed func(eventType string) bool) Report {
	var types, withoutSubscriber []string
	for _, eventType := range slices.Sorted(maps.Keys(r.Types)) {
		if subscribed(eventType) {
			types = append(types, eventType)
		} else {
			withoutSubscriber = append(withoutSubscriber, eventType)
		}
	}
	types = append(types, withoutSubscriber...)
	for kept := len(types); kept > 0; {
		data, _ := json.Marshal(r) // storing the report fails on the same error
		if len(data) <= maxBytes {
			break
		}
		fitting := int(float64(kept) * 0.98 * float64(maxBytes) / float64(len(data)))
		r = r.without(types[fitting:kept])
		kept = fitting
	}
	return r
}

// without returns a copy of the report without the given event types. It does not change the maps of r.
func (r Report) without(types []string) Report {
	r.Types = maps.Clone(r.Types)
	r.Consumers = maps.Clone(r.Consumers)
	for _, eventType := range types {
		if purged := r.Types[eventType].PurgedUntil; purged.After(r.OmittedPurgedUntil) {
			r.OmittedPurgedUntil = purged
		}
		delete(r.Types, eventType)
	}
	r.OmittedTypes += len(types)
	for consumer, p := range r.Consumers {
		p.Lag = maps.Clone(p.Lag)
		maps.DeleteFunc(p.Lag, func(eventType string, _ int64) bool { _, listed := r.Types[eventType]; return !listed })
		r.Consumers[consumer] = p
	}
	return r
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
	// Undeclared means that the retention comes from a declaration that no subscriber's code makes any more.
	Undeclared bool `json:"undeclared,omitempty"`
	// AggregateType is the aggregate type of the oldest event in the log.
	AggregateType string `json:"aggregateType,omitempty"`
}

// Progress describes how far an outbox has got in copying events for one subscriber.
type Progress struct {
	// Run is the number of the subscriber's rebuilds that this outbox has applied. The relay reports a rebuild only
	// when no copy from before that rebuild can be published any more.
	Run int              `json:"run,omitempty"`
	Lag map[string]int64 `json:"lag,omitempty"` // by event type: events that are not copied yet
	// Stopped says why copying has stopped for longer than a moment: one of the constants below.
	Stopped string `json:"stopped,omitempty"`
	Loss    Loss   `json:"loss,omitzero"`
	// Withheld has the types whose history waits for an operator, each with the time at which that history ends.
	Withheld map[string]time.Time `json:"withheld,omitempty"`
}

// Values of Progress.Stopped.
const (
	StoppedUnsettled = "unsettled" // the subscriber's earlier copies are not handled yet
	StoppedExhausted = "exhausted" // too many copies have failed, are postponed, or wait behind such a copy
	StoppedFailing   = "failing"   // copies cannot be counted or inserted, e.g. while a transaction holds a key
)
