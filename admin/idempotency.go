package admin

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"jetmesh/mesh"
)

// repeats returns the stored response to a request with the same token, Idempotency-Key and content as an earlier one. Responses are
// kept for a day in the bucket mesh-admin, for all admin processes. If a process dies during an action, its mark blocks repeats for
// a minute. A later repeat runs the action again, guarded by the record's state: a finished action is refused, or finds the existing
// record.
type repeats struct{ bucket bucket }

const (
	answerKept = 24 * time.Hour
	markKept   = time.Minute
	// maxAnswer bounds a stored response. NATS accepts a megabyte per message by default.
	maxAnswer = 512 << 10
)

// An answer is the stored response to a request.
type answer struct {
	Fingerprint string            `json:"fingerprint"`
	Done        bool              `json:"done"`
	TooLarge    bool              `json:"tooLarge,omitempty"` // the body is not kept
	Status      int               `json:"status,omitempty"`
	Headers     map[string]string `json:"headers,omitempty"`
	Body        []byte            `json:"body,omitempty"`
}

func digest(parts ...string) string {
	h := sha256.New()
	for _, p := range parts {
		fmt.Fprintf(h, "%d:%s", len(p), p)
	}
	return hex.EncodeToString(h.Sum(nil)[:16])
}

// begin marks a key as in use. It returns the answer of an earlier request, or the revision of the mark.
func (r repeats) begin(ctx context.Context, tokenID, key, fingerprint string) (earlier *answer, name string, revision uint64, err error) {
	name = "idem." + digest(tokenID, key)
	mark, err := json.Marshal(answer{Fingerprint: fingerprint})
	if err != nil {
		return nil, "", 0, fmt.Errorf("admin: encode an answer: %w", err)
	}
	expect := uint64(0)
	for range 3 {
		revision, err = r.bucket.Put(ctx, name, mark, expect, markKept)
		if !errors.Is(err, mesh.ErrConflict) {
			return nil, name, revision, err
		}
		data, at, found, err := r.bucket.Get(ctx, name)
		if err != nil {
			return nil, "", 0, err
		}
		if !found {
			expect = at
			continue
		}
		var a answer
		if err := json.Unmarshal(data, &a); err != nil {
			return nil, "", 0, fmt.Errorf("admin: decode an answer: %w", err)
		}
		switch {
		case a.Fingerprint != fingerprint:
			return nil, "", 0, problemf(422, codeKeyReused, "this Idempotency-Key was used for another request: take a new one").field(headerIdempotency, "was used for another request")
		case !a.Done:
			return nil, "", 0, problemf(409, codeKeyInUse, "the request with this Idempotency-Key is still in progress: wait, and repeat it").header("Retry-After", "1")
		case a.TooLarge:
			return nil, "", 0, problemf(409, codeConflict, fmt.Sprintf("the request with this Idempotency-Key was answered with status %d; the answer was too large to be kept, or was erased: read the record", a.Status))
		}
		return &a, name, at, nil
	}
	return nil, "", 0, problemf(409, codeKeyInUse, "several requests with this Idempotency-Key came at once: repeat it").header("Retry-After", "1")
}

// end stores the answer under a mark. When nothing was done and may be done a moment later, it removes the mark, so that a
// repeat tries again.
func (r repeats) end(ctx context.Context, name string, revision uint64, a answer, code string) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), bucketTimeout)
	defer cancel()
	if a.Status >= 500 || code == codeTooMany || code == codeConflict {
		return r.bucket.remove(ctx, name, revision)
	}
	a.Done = true
	if len(a.Body) > maxAnswer {
		a.Body, a.TooLarge = nil, true
	}
	data, err := json.Marshal(a)
	if err != nil {
		return fmt.Errorf("admin: encode an answer: %w", err)
	}
	_, err = r.bucket.Put(ctx, name, data, revision, answerKept)
	return err
}
