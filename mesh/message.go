package mesh

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/nats-io/nats.go"

	"jetmesh/internal/message/bounds"
	"jetmesh/internal/message/cloudevent"
	"jetmesh/internal/message/lineage"
)

// Header returns e's NATS headers, without the message id.
func (e *Event) Header() nats.Header {
	const usual = 14 // headers of a first publication, with the message id; a larger map takes twice the memory
	header, values := make(nats.Header, usual+len(e.Headers)), make([]string, 0, usual+len(e.Headers))
	e.EachHeader(func(key, value string) {
		n := len(values)
		values = append(values, value)
		header[key] = values[n : n+1 : n+1]
	})
	return header
}

// headerSize returns the size of e's headers on the wire. It counts the message id, source and time even if they are
// not set yet. WireReserve covers the sequence and the place in a log, so that a relay never refuses an event that a
// writer accepted.
func (e *Event) headerSize() int {
	const uuidLen, timeLen = 36, len("2006-01-02T15:04:05.999999999Z")
	line := func(key, value int) int { return key + len(": \r\n") + value }
	size := len("NATS/1.0\r\n\r\n") + line(len(nats.MsgIdHdr), len(e.msgIDForSize()))
	e.EachHeader(func(key, value string) {
		switch key {
		case cloudevent.HdrSequence, cloudevent.HdrPosition, cloudevent.HdrLoggedAt, cloudevent.HdrTraceState, cloudevent.HdrCause:
		default:
			size += line(len(key), len(value))
		}
	})
	if e.TraceState != "" { // with the cause, which goes here or in a header of its own
		size += line(len(cloudevent.HdrTraceState), len(e.TraceState))
	}
	if e.ID == "" {
		size += line(len(cloudevent.HdrID), uuidLen)
	}
	if e.Source == "" {
		size += line(len(cloudevent.HdrSource), uuidLen)
	}
	if e.Time.IsZero() {
		size += line(len(cloudevent.HdrTime), timeLen)
	}
	return size
}

func (e *Event) msgIDForSize() string {
	if e.IdempotencyKey == "" {
		return "00000000-0000-0000-0000-000000000000"
	}
	return e.IdempotencyKey
}

// MsgID is the Nats-Msg-Id under which e is first sent: its idempotency key, or
// its id when it has none.
func (e *Event) MsgID() string {
	if e.IdempotencyKey != "" {
		return e.IdempotencyKey
	}
	return e.ID
}

// Message returns e as a NATS message with the given subject and message id.
func (e *Event) Message(subject, msgID string) *nats.Msg {
	h := e.Header()
	h[nats.MsgIdHdr] = []string{msgID}
	return &nats.Msg{Subject: subject, Header: h, Data: e.Payload}
}

// ParseMessage reads an event from a message's header and data. It does not copy data. Header keys are
// case-insensitive, as CloudEvents requires. Event.Headers gets only the headers that a writer may set, see [Event]. On
// success, ID, Source, Consumer and Type are safe to use in subjects and keys.
//
// One message may carry several events of an aggregate to an ordered subscriber. ParseMessage returns the first.
func ParseMessage(header nats.Header, data []byte) (Event, error) {
	parts, err := cloudevent.ParseRun(header, data)
	if err != nil {
		return Event{}, fmt.Errorf("mesh: message is not an event: %w", err)
	}
	if parts != nil {
		header, data = parts[0].Header, parts[0].Data
	}
	e := Event{Payload: data}
	var version string
	text := func(dst *string, key, value string) {
		*dst = cloudevent.PercentDecode(value)
		if !utf8.ValidString(*dst) {
			err = fieldErrorf(key, "is not valid UTF-8: %.60q", value)
		}
	}
	number := func(dst *int, key, value string) {
		n, convErr := strconv.Atoi(value)
		if convErr != nil || n < 0 {
			err = fieldErrorf(key, "is not a non-negative integer: %.60q", value)
			return
		}
		*dst = n
	}
	for key, values := range header {
		if len(values) == 0 || strings.HasPrefix(key, "Nats-") {
			continue
		}
		value := values[0]
		switch lower := strings.ToLower(key); lower {
		case cloudevent.HdrSpecVersion:
			version = value
		case cloudevent.HdrID:
			text(&e.ID, lower, value)
		case cloudevent.HdrSource:
			text(&e.Source, lower, value)
		case cloudevent.HdrType:
			text(&e.Type, lower, value)
		case cloudevent.HdrSubject:
			text(&e.AggregateID, lower, value)
		case cloudevent.HdrTime:
			t, timeErr := time.Parse(time.RFC3339Nano, value)
			e.Time = t
			if timeErr != nil || e.checkTime() != nil {
				err = fieldErrorf(cloudevent.HdrTime, "is not an RFC 3339 time: %.60q", value)
			}
		case cloudevent.HdrContentType:
			text(&e.ContentType, lower, value)
		case cloudevent.HdrConsumer:
			text(&e.Consumer, lower, value)
		case cloudevent.HdrAggregateType:
			text(&e.AggregateType, lower, value)
		case cloudevent.HdrIdempotencyKey:
			text(&e.IdempotencyKey, lower, value)
		case cloudevent.HdrTraceID:
			text(&e.TraceID, lower, value)
		case cloudevent.HdrTraceParent:
			e.TraceParent = value
		case cloudevent.HdrTraceState:
			e.TraceState = lineage.Without(value) // a stored message may have the cause here
		case cloudevent.HdrMaxRetries:
			number(&e.MaxRetries, lower, value)
			if e.MaxRetries == 0 {
				e.MaxRetries = NoRetries
			}
		case cloudevent.HdrGeneration:
			number(&e.Generation, lower, value)
		case cloudevent.HdrRetryCount:
			number(&e.Failures, lower, value)
		case cloudevent.HdrLastAttempt:
			number(&e.LastAttempt, lower, value)
		case cloudevent.HdrSequence:
			if n, convErr := strconv.ParseInt(value, 10, 64); convErr == nil && n > 0 { // a bad sequence is ignored
				e.Sequence = n
			}
		case cloudevent.HdrPosition:
			if n, convErr := strconv.ParseInt(value, 10, 64); convErr == nil && n > 0 { // likewise
				e.Position = n
			}
		case cloudevent.HdrLoggedAt:
			if t, timeErr := time.Parse(time.RFC3339Nano, value); timeErr == nil {
				e.LoggedAt = t
			}
		case cloudevent.HdrCause:
			e.Cause = cloudevent.PercentDecode(value)
		case cloudevent.HdrRepublished:
			e.Republished = true
		default:
			if bounds.IsReservedHeader(lower) || !bounds.ValidHeaderKey(key) {
				continue
			}
			if e.Headers == nil {
				e.Headers = make(map[string]string)
			}
			e.Headers[key] = value
		}
	}
	switch {
	case err != nil:
	case version != "1.0" && version != cloudevent.RunVersion: // a run that was read without its body
		err = fieldErrorf(cloudevent.HdrSpecVersion, "is %.20q, not 1.0", version)
	case !bounds.ValidName(e.ID, bounds.MaxConsumer):
		err = fieldErrorf(cloudevent.HdrID, "must be 1 to %d of A-Z a-z 0-9 _ -, not %.80q", bounds.MaxConsumer, e.ID)
	case e.Source != "" && !bounds.ValidName(e.Source, bounds.MaxConsumer):
		err = fieldErrorf(cloudevent.HdrSource, "must be 1 to %d of A-Z a-z 0-9 _ -, not %.80q", bounds.MaxConsumer, e.Source)
	default:
		err = errors.Join(checkConsumer(e.Consumer), checkType(cloudevent.HdrType, e.Type))
	}
	if err != nil {
		return e, fmt.Errorf("mesh: message is not an event: %w", err)
	}
	return e, nil
}

// EachHeader calls fn for every header of the event's message, in a fixed order.
func (e *Event) EachHeader(fn func(key, value string)) {
	attr := func(key, value string) {
		if value != "" {
			fn(key, cloudevent.PercentEncode(value))
		}
	}
	fn(cloudevent.HdrSpecVersion, "1.0")
	attr(cloudevent.HdrID, e.ID)
	attr(cloudevent.HdrSource, e.Source)
	attr(cloudevent.HdrType, e.Type)
	attr(cloudevent.HdrSubject, e.AggregateID)
	if !e.Time.IsZero() {
		fn(cloudevent.HdrTime, e.Time.UTC().Format(time.RFC3339Nano))
	}
	if e.ContentType == "" {
		fn(cloudevent.HdrContentType, DefaultContentType)
	} else {
		attr(cloudevent.HdrContentType, e.ContentType)
	}
	attr(cloudevent.HdrConsumer, e.Consumer)
	attr(cloudevent.HdrAggregateType, e.AggregateType)
	attr(cloudevent.HdrIdempotencyKey, e.IdempotencyKey)
	attr(cloudevent.HdrTraceID, e.TraceID)
	switch {
	case e.MaxAttempts > 0:
		fn(cloudevent.HdrMaxRetries, strconv.Itoa(e.MaxAttempts))
	case e.MaxRetries > 0:
		fn(cloudevent.HdrMaxRetries, strconv.Itoa(e.MaxRetries))
	case e.MaxRetries == NoRetries:
		fn(cloudevent.HdrMaxRetries, "0")
	}
	if e.TraceParent != "" {
		fn(cloudevent.HdrTraceParent, e.TraceParent)
	}
	cause, state := lineage.Split(e.TraceState)
	if state != "" {
		fn(cloudevent.HdrTraceState, state)
	}
	if e.IdempotencyKey != "" {
		attr(cloudevent.HdrCause, cmp.Or(cause.Lasting(), e.Cause))
	}
	if e.Sequence > 0 {
		fn(cloudevent.HdrSequence, strconv.FormatInt(e.Sequence, 10))
	}
	if e.Position > 0 {
		fn(cloudevent.HdrPosition, strconv.FormatInt(e.Position, 10))
		fn(cloudevent.HdrLoggedAt, e.LoggedAt.UTC().Format(time.RFC3339Nano))
	}
	if e.Generation > 0 {
		fn(cloudevent.HdrGeneration, strconv.Itoa(e.Generation))
	}
	if e.Failures > 0 {
		fn(cloudevent.HdrRetryCount, strconv.Itoa(e.Failures))
	}
	if e.LastAttempt > 0 {
		fn(cloudevent.HdrLastAttempt, strconv.Itoa(e.LastAttempt))
	}
	if e.Republished {
		fn(cloudevent.HdrRepublished, "1")
	}
	for key, value := range e.Headers {
		fn(key, value)
	}
}
