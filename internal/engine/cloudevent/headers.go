package cloudevent

import (
	"cmp"
	"strconv"
	"time"

	"jetmesh/internal/engine/lineage"
)

// The wire form is a CloudEvents 1.0 message in binary mode. These names are read by
// other CloudEvents clients too; renaming one breaks them and every stored message.
// Type, consumer and key repeat the subject and the message id, but released handlers read only these headers.
const (
	HdrSpecVersion    = "ce-specversion"
	HdrID             = "ce-id"
	HdrSource         = "ce-source"
	HdrType           = "ce-type"
	HdrSubject        = "ce-subject"
	HdrTime           = "ce-time"
	HdrContentType    = "ce-datacontenttype"
	HdrConsumer       = "ce-consumer"
	HdrAggregateType  = "ce-aggregatetype"
	HdrIdempotencyKey = "ce-idempotencykey"
	HdrTraceID        = "ce-traceid"
	HdrMaxRetries     = "ce-maxretries"
	HdrTraceParent    = "traceparent"
	HdrTraceState     = "tracestate"

	// Mesh-specific headers. An absent header means 0.
	HdrGeneration  = "mesh-generation"
	HdrRetryCount  = "mesh-retry-count"
	HdrLastAttempt = "mesh-last-attempt"
	HdrSequence    = "mesh-seq"
	HdrPosition    = "mesh-position"
	HdrLoggedAt    = "mesh-logged-at"
	// HdrCause is set only beside an idempotency key.
	HdrCause = "mesh-cause"
	// HdrRepublished is set to "1" if an earlier message of the event may have been handled.
	HdrRepublished = "mesh-republished"
)

// WithheldContentType marks a message or dead letter whose payload was too large to reach the process.
const WithheldContentType = "application/x-jetmesh-withheld"

// These equal event.NoRetries and event.DefaultContentType.
const (
	noRetries          = -1
	defaultContentType = "application/json"
)

// Event has the fields of event.Event, so that a pointer to an event converts to it without a copy. That lets
// package event and the relay share Each, without a public method for it.
type Event struct {
	ID, Consumer, Type                string
	AggregateType, AggregateID        string
	IdempotencyKey                    string
	Payload                           []byte
	PayloadErr                        error
	ContentType                       string
	Headers                           map[string]string
	TraceID, TraceParent, TraceState  string
	MaxAttempts, MaxRetries           int
	Time, NotBefore                   time.Time
	Debounce                          Debounce
	Source                            string
	Generation, Failures, LastAttempt int
	Republished                       bool
	Sequence, Position                int64
	LoggedAt                          time.Time
	Cause                             string
}

// Each calls fn for every header of e on the wire, in a fixed order.
func (e *Event) Each(fn func(key, value string)) {
	attr := func(key, value string) {
		if value != "" {
			fn(key, PercentEncode(value))
		}
	}
	fn(HdrSpecVersion, "1.0")
	attr(HdrID, e.ID)
	attr(HdrSource, e.Source)
	attr(HdrType, e.Type)
	attr(HdrSubject, e.AggregateID)
	if !e.Time.IsZero() {
		fn(HdrTime, e.Time.UTC().Format(time.RFC3339Nano))
	}
	if e.ContentType == "" {
		fn(HdrContentType, defaultContentType)
	} else {
		attr(HdrContentType, e.ContentType)
	}
	attr(HdrConsumer, e.Consumer)
	attr(HdrAggregateType, e.AggregateType)
	attr(HdrIdempotencyKey, e.IdempotencyKey)
	attr(HdrTraceID, e.TraceID)
	switch {
	case e.MaxAttempts > 0:
		fn(HdrMaxRetries, strconv.Itoa(e.MaxAttempts))
	case e.MaxRetries > 0:
		fn(HdrMaxRetries, strconv.Itoa(e.MaxRetries))
	case e.MaxRetries == noRetries:
		fn(HdrMaxRetries, "0")
	}
	if e.TraceParent != "" {
		fn(HdrTraceParent, e.TraceParent)
	}
	cause, state := lineage.Split(e.TraceState)
	if state != "" {
		fn(HdrTraceState, state)
	}
	if e.IdempotencyKey != "" {
		attr(HdrCause, cmp.Or(cause.Lasting(), e.Cause))
	}
	if e.Sequence > 0 {
		fn(HdrSequence, strconv.FormatInt(e.Sequence, 10))
	}
	if e.Position > 0 {
		fn(HdrPosition, strconv.FormatInt(e.Position, 10))
		fn(HdrLoggedAt, e.LoggedAt.UTC().Format(time.RFC3339Nano))
	}
	if e.Generation > 0 {
		fn(HdrGeneration, strconv.Itoa(e.Generation))
	}
	if e.Failures > 0 {
		fn(HdrRetryCount, strconv.Itoa(e.Failures))
	}
	if e.LastAttempt > 0 {
		fn(HdrLastAttempt, strconv.Itoa(e.LastAttempt))
	}
	if e.Republished {
		fn(HdrRepublished, "1")
	}
	for key, value := range e.Headers {
		fn(key, value)
	}
}

// Debounce is event.Debounce. It is not sent.
type Debounce = struct {
	Quiet, AtMost time.Duration
	Key           string
}
