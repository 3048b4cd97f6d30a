package mesh

import (
	"encoding/json"
	"errors"
	"mime"
	"strings"

	"github.com/google/uuid"

	"jetmesh/internal/message/bounds"
	"jetmesh/internal/text/clip"
)

// Validate reports everything that keeps the event from being written, as
// joined [FieldError] and [KeyError] values. It does not check the size, see [Event.CheckSize].
func (e *Event) Validate() error {
	var errs []error
	add := func(err error) {
		if err != nil {
			errs = append(errs, err)
		}
	}
	if e.ID != "" {
		if id, err := uuid.Parse(e.ID); err != nil || id.String() != e.ID {
			add(fieldErrorf("id", "must be a UUID in canonical form, not %.60q", e.ID))
		}
	}
	add(checkConsumer(e.Consumer))
	add(checkType("eventType", e.Type))
	add(checkText("aggregateType", e.AggregateType, bounds.MaxAggregate))
	add(checkText("aggregateId", e.AggregateID, bounds.MaxAggregate))
	if e.IdempotencyKey != "" {
		add(ValidateKey(e.IdempotencyKey))
	}
	if e.TraceID != "" && !validTraceID(e.TraceID) {
		add(fieldErrorf("traceId", "must be 1 to %d of A-Z a-z 0-9 . _ @ : / -, not %.60q", maxTraceID, e.TraceID))
	}
	if e.MaxAttempts < 0 || e.MaxAttempts > 1000 {
		add(fieldErrorf("maxAttempts", "must be between 1 and 1000, not %d", e.MaxAttempts))
	}
	if e.MaxRetries < NoRetries || e.MaxRetries > 1000 {
		add(fieldErrorf("maxRetries", "must be between 0 and 1000 or NoRetries, not %d", e.MaxRetries))
	}
	add(e.checkTime())
	if !e.NotBefore.IsZero() {
		if year := e.NotBefore.UTC().Year(); year < 1970 || year > 2199 {
			add(fieldErrorf("notBefore", "is in the year %d, outside 1970 to 2199", year))
		}
	}
	add(e.checkDebounce())
	add(e.checkTraceContext())
	add(checkHeaders(e.Headers))
	if e.PayloadErr != nil {
		add(errors.Join(fieldErrorf("payload", "was not encoded"), e.PayloadErr))
	} else {
		add(e.checkPayload())
	}
	return errors.Join(errs...)
}

// checkTime refuses times that RFC 3339 cannot express.
func (e *Event) checkTime() error {
	if year := e.Time.UTC().Year(); year < 0 || year > 9999 {
		return fieldErrorf("time", "is in the year %d, outside 0 to 9999", year)
	}
	return nil
}

// checkTraceContext checks TraceParent and TraceState, which are sent as headers without encoding.
func (e *Event) checkTraceContext() error {
	var errs []error
	for _, f := range []struct{ name, value string }{{"traceParent", e.TraceParent}, {"traceState", e.TraceState}} {
		if !bounds.Only(f.value, func(c byte) bool { return c >= ' ' && c < 0x7f }) || strings.TrimSpace(f.value) != f.value {
			errs = append(errs, fieldErrorf(f.name, "must be printable ASCII without outer white space, not %.80q", f.value))
		}
	}
	return errors.Join(errs...)
}

func (e *Event) checkPayload() error {
	if e.ContentType == "" {
		return checkJSON(e.Payload, DefaultContentType)
	}
	if err := checkText("contentType", e.ContentType, maxContentType); err != nil {
		return err
	}
	media, _, err := mime.ParseMediaType(e.ContentType)
	if err != nil || !strings.Contains(media, "/") {
		return fieldErrorf("contentType", "is no media type: %.60q", e.ContentType)
	}
	if isJSON(media) {
		return checkJSON(e.Payload, media)
	}
	return nil
}

func checkJSON(payload []byte, media string) error {
	switch {
	case len(payload) == 0:
		return fieldErrorf("payload", "is missing: content type %s demands JSON, null at least", media)
	case !json.Valid(payload):
		return fieldErrorf("payload", "is not valid JSON, which content type %s demands", media)
	}
	return nil
}

func isJSON(media string) bool {
	return media == DefaultContentType || strings.HasSuffix(media, "+json")
}

// CheckSize returns an error unless payload and headers fit the given max_payload in bytes (0 means
// [DefaultMaxPayload]), with room left for the headers that a replay or a dead letter adds.
func (e *Event) CheckSize(maxPayload int) error {
	if maxPayload <= 0 {
		maxPayload = DefaultMaxPayload
	}
	if bound := e.sizeUpperBound(); bound <= min(maxHeaderBytes, maxPayload-bounds.WireReserve) {
		return nil
	}
	headers := e.headerSize()
	if headers > maxHeaderBytes {
		return fieldErrorf("headers", "take %d bytes on the wire, more than the limit of %d", headers, maxHeaderBytes)
	}
	if size, limit := headers+len(e.Payload), maxPayload-bounds.WireReserve; size > limit {
		return fieldErrorf("payload", "takes %d bytes with its headers, more than the limit of %d (the server's max_payload %d less %d)",
			size, limit, maxPayload, bounds.WireReserve)
	}
	return nil
}

// sizeUpperBound overestimates the size of payload and headers without encoding them. Percent-encoding may triple a
// byte.
func (e *Event) sizeUpperBound() int {
	const names, numbers = 512, 256 // bytes for the mesh's header names, and for their non-text values
	text := 2*len(e.ID) + len(e.Source) + len(e.Type) + len(e.AggregateID) + len(e.ContentType) + len(e.Consumer) + len(e.AggregateType) +
		2*len(e.IdempotencyKey) + len(e.TraceID) + len(e.TraceParent) + len(e.TraceState)
	for key, value := range e.Headers {
		text += len(key) + len(value) + len(": \r\n")
	}
	return names + numbers + 3*text + len(e.Payload)
}

// NeededMaxPayload returns the smallest max_payload, in bytes, with which [Event.CheckSize] accepts the event.
func (e *Event) NeededMaxPayload() int { return e.headerSize() + len(e.Payload) + bounds.WireReserve }

// CheckWire reports why a server with the given max_payload could never deliver the event, or store its dead letter. It
// is for events that were inserted into the outbox without this package's validation.
func (e *Event) CheckWire(maxPayload int) error {
	var key error
	if e.IdempotencyKey != "" {
		key = ValidateKey(e.IdempotencyKey)
	}
	return errors.Join(checkConsumer(e.Consumer), checkType("eventType", e.Type), e.checkTime(), e.checkTraceContext(),
		checkHeaders(e.Headers), e.CheckSize(maxPayload), key)
}

// fieldError returns nil if reason is empty.
func fieldError(field, reason string) error {
	if reason == "" {
		return nil
	}
	return &FieldError{Field: field, Reason: reason}
}

func checkConsumer(s string) error { return fieldError("consumer", bounds.BadConsumer(s)) }

func checkType(field, s string) error { return fieldError(field, bounds.BadType(s)) }

func checkText(field, s string, limit int) error { return fieldError(field, bounds.BadText(s, limit)) }

func checkHeaders(headers map[string]string) error {
	if len(headers) == 0 {
		return nil
	}
	if len(headers) > maxHeaders {
		return fieldErrorf("headers", "have %d entries, more than the limit of %d", len(headers), maxHeaders)
	}
	var errs []error
	seen := make(map[string]bool, len(headers))
	for key, value := range headers {
		field := "headers." + clip.Raw(key, 60)
		lower := strings.ToLower(key)
		switch {
		case !bounds.ValidHeaderKey(key):
			errs = append(errs, fieldErrorf("headers", "have an illegal key %.80q: 1 to %d letters, digits, '-', '_' and '.'", key, bounds.MaxHeaderKey))
		case bounds.IsReservedHeader(lower):
			errs = append(errs, fieldErrorf(field, "is a header of the mesh itself"))
		case seen[lower]:
			errs = append(errs, fieldErrorf(field, "stands twice, in different case"))
		case bounds.BadHeaderValue(value) != "":
			errs = append(errs, fieldError(field, bounds.BadHeaderValue(value)))
		}
		seen[lower] = true
	}
	return errors.Join(errs...)
}

func validTraceID(s string) bool {
	return len(s) >= 1 && len(s) <= maxTraceID &&
		bounds.Only(s, func(c byte) bool { return bounds.Alphanumeric(c) || strings.IndexByte("._@:/-", c) >= 0 })
}
