package subscribers

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/google/uuid"

	"jetmesh/internal/message/bounds"
	"jetmesh/mesh"
)

// An event that an operator has edited carries these headers. ReplacesHeader holds the id of the event that it
// replaces. OriginalHeader holds the id of the copy with which a chain of edits began.
const (
	ReplacesHeader = "jetmesh-replaces"
	OriginalHeader = "jetmesh-original"
)

// MaxRun limits how often a subscriber can be rebuilt, because [RunOf] finds a run by trying every number.
const MaxRun = 10_000

// RunOf returns the run to which a subscriber's copy belongs. For an edited event it returns the run of the original
// copy. It finds the run by recomputing the copy's id as the SQL function topic_copy_id does. isCopy is false
// for an event that was written directly to a consumer, even if the event has a copy's headers.
func RunOf(e *mesh.Event) (run int, isCopy bool) {
	published, err := uuid.Parse(e.Headers[mesh.PublishedIDHeader])
	if err != nil {
		return 0, false
	}
	id, err := uuid.Parse(cmp.Or(e.Headers[OriginalHeader], e.Headers[ReplacesHeader], e.ID))
	if err != nil || !bytes.Equal(id[:9], published[:9]) {
		return 0, false
	}
	input := slices.Concat(published[:], make([]byte, 4), []byte(e.Consumer))
	for run := range MaxRun + 1 {
		binary.BigEndian.PutUint32(input[len(published):], uint32(run))
		if sum := sha256.Sum256(input); bytes.Equal(sum[:7], id[9:]) {
			return run, true
		}
	}
	return 0, false
}

// maxHeaders leaves room for [mesh.PublishedIDHeader] among an event's 64 headers.
const maxHeaders = 63

var longestConsumer, longestKey = strings.Repeat("c", bounds.MaxConsumer), strings.Repeat("k", 128)

// LargestCopy returns the largest copy of e that any subscriber could get. If this copy is within the size limits, so
// is every real copy. LargestCopy returns an error if e breaks a rule that applies only to published events.
func LargestCopy(e *mesh.Event) (*mesh.Event, error) {
	if e.Consumer != "" {
		return nil, &mesh.FieldError{Field: "consumer", Reason: fmt.Sprintf("must be empty in a published event, not %.80q: use Write for one subscriber", e.Consumer)}
	}
	if len(e.Headers) > maxHeaders {
		return nil, &mesh.FieldError{Field: "headers", Reason: fmt.Sprintf("have %d entries, more than the limit of %d", len(e.Headers), maxHeaders)}
	}
	for name := range e.Headers {
		if strings.EqualFold(name, mesh.PublishedIDHeader) {
			return nil, &mesh.FieldError{Field: "headers." + name, Reason: "is a header of the mesh itself"}
		}
	}
	c := *e
	c.Consumer = longestConsumer
	// Keep an invalid key, so that validation reports it.
	if e.IdempotencyKey == "" || mesh.ValidateKey(e.IdempotencyKey) == nil {
		c.IdempotencyKey = longestKey
	}
	c.Headers = map[string]string{mesh.PublishedIDHeader: "00000000-0000-0000-0000-000000000000"}
	maps.Copy(c.Headers, e.Headers)
	return &c, nil
}
