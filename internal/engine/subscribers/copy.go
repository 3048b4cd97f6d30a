package subscribers

import (
	"fmt"
	"maps"
	"strings"

	"jetmesh/internal/engine/bounds"
	"jetmesh/mesh/event"
)

// IDHeader is mesh.PublishedIDHeader.
const IDHeader = "jetmesh-event-id"

// maxHeaders leaves room for [IDHeader] among an event's 64 headers.
const maxHeaders = 63

var longestConsumer, longestKey = strings.Repeat("c", bounds.MaxConsumer), strings.Repeat("k", 128)

// LargestCopy returns the largest copy that a subscriber can get of e. If that fits, so does every real copy.
// It returns an error if e breaks a rule that applies only to published events.
func LargestCopy(e *event.Event) (*event.Event, error) {
	if e.Consumer != "" {
		return nil, &event.FieldError{Field: "consumer", Reason: fmt.Sprintf("must be empty in a published event, not %.80q: use Write for one consumer", e.Consumer)}
	}
	if len(e.Headers) > maxHeaders {
		return nil, &event.FieldError{Field: "headers", Reason: fmt.Sprintf("have %d entries, more than the limit of %d", len(e.Headers), maxHeaders)}
	}
	for name := range e.Headers {
		if strings.EqualFold(name, IDHeader) {
			return nil, &event.FieldError{Field: "headers." + name, Reason: "is a header of the mesh itself"}
		}
	}
	c := *e
	c.Consumer = longestConsumer
	// Keep an invalid key, so that validation reports it.
	if e.IdempotencyKey == "" || event.ValidateKey(e.IdempotencyKey) == nil {
		c.IdempotencyKey = longestKey
	}
	c.Headers = map[string]string{IDHeader: "00000000-0000-0000-0000-000000000000"}
	maps.Copy(c.Headers, e.Headers)
	return &c, nil
}
