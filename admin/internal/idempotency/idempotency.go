package idempotency

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"jetmesh/admin/internal/bucket"
	"jetmesh/admin/internal/problem"
	"jetmesh/mesh"
)

// Store returns the stored response to a request with the same token, Idempotency-Key and content as an earlier one. Responses are
// kept for a day in the bucket mesh-admin, for all admin processes. If a process dies during an action, its mark blocks repeats for
// a minute. A later repeat runs the action again, guarded by the record's state: a finished action is refused, or finds the existing
// record.
//
// An operation on rows means another thing at each outbox, so each outbox has its own answer. The first outbox that sees an
// Idempotency-Key takes the plain name, where older servers look too. Other outboxes add their id to the name.
type Store struct{ bucket bucket.Bucket }

func NewStore(m *mesh.Mesh) Store { return Store{bucket.New(m)} }

const (
	ResponseTTL = 24 * time.Hour
	claimTTL    = time.Minute
	// maxResponseBytes bounds a stored response. NATS accepts a megabyte per message by default.
	maxResponseBytes = 512 << 10
)

// An Response is the stored response to a request.
type Response struct {
	Fingerprint string            `json:"fingerprint"`
	Outbox      string            `json:"outbox,omitempty"` // see OutboxID; "": the operation is on the mesh, or an older server answered
	Done        bool              `json:"done"`
	TooLarge    bool              `json:"tooLarge,omitempty"` // the body is not kept
	Status      int               `json:"status,omitempty"`
	Headers     map[string]string `json:"headers,omitempty"`
	Body        []byte            `json:"body,omitempty"`
}

var errOtherOutbox = errors.New("admin: the answer belongs to another outbox")

// Begin marks a key as in use. It returns the answer of an earlier request, or the revision of the mark. own is the zero value for
// an operation on the mesh.
func (r Store) Begin(ctx context.Context, own bucket.OutboxID, tokenID, key, fingerprint string) (earlier *Response, name string, revision uint64, err error) {
	nameAt := func(outbox string) string { return "idem." + bucket.Digest(tokenID, key, outbox) }
	for _, outbox := range own.All() { // first, because the answer under the plain name may have expired
		_, _, found, err := r.bucket.Get(ctx, nameAt(outbox))
		if err != nil {
			return nil, "", 0, err
		}
		if found {
			return r.beginAt(ctx, nameAt(outbox), own, fingerprint)
		}
	}
	earlier, name, revision, err = r.beginAt(ctx, "idem."+bucket.Digest(tokenID, key), own, fingerprint)
	if errors.Is(err, errOtherOutbox) {
		return r.beginAt(ctx, nameAt(own.Current()), own, fingerprint)
	}
	return earlier, name, revision, err
}

func (r Store) beginAt(ctx context.Context, name string, own bucket.OutboxID, fingerprint string) (earlier *Response, _ string, revision uint64, err error) {
	mark, err := json.Marshal(Response{Fingerprint: fingerprint, Outbox: own.Current()})
	if err != nil {
		return nil, "", 0, fmt.Errorf("admin: encode an answer: %w", err)
	}
	expect := uint64(0)
	for range 3 {
		revision, err = r.bucket.Put(ctx, name, mark, expect, claimTTL)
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
		var a Response
		if err := json.Unmarshal(data, &a); err != nil {
			return nil, "", 0, fmt.Errorf("admin: decode an answer: %w", err)
		}
		switch {
		case own.Current() != "" && !own.Accepts(a.Outbox):
			return nil, "", 0, errOtherOutbox
		case a.Fingerprint != fingerprint:
			return nil, "", 0, problem.New(422, problem.CodeKeyReused, "this Idempotency-Key was used for another request: use a new one").WithField(Header, "was used for another request")
		case !a.Done:
			return nil, "", 0, problem.New(409, problem.CodeKeyInUse, "the request with this Idempotency-Key is still in progress: wait, and repeat it").WithHeader("Retry-After", "1")
		case a.TooLarge:
			return nil, "", 0, problem.New(409, problem.CodeConflict, fmt.Sprintf("the request with this Idempotency-Key was answered with status %d; the answer was too large to be kept, or was erased: read the record", a.Status))
		}
		return &a, name, at, nil
	}
	return nil, "", 0, problem.New(409, problem.CodeKeyInUse, "several requests with this Idempotency-Key came at once: repeat it").WithHeader("Retry-After", "1")
}

// End stores the answer under a mark. When nothing was done and may be done a moment later, it removes the mark, so that a
// repeat tries again.
func (r Store) End(ctx context.Context, name string, revision uint64, a Response, code string) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), bucket.Timeout)
	defer cancel()
	if a.Status >= 500 || code == problem.CodeTooMany || code == problem.CodeConflict {
		return r.bucket.Remove(ctx, name, revision)
	}
	a.Done = true
	if len(a.Body) > maxResponseBytes {
		a.Body, a.TooLarge = nil, true
	}
	data, err := json.Marshal(a)
	if err != nil {
		return fmt.Errorf("admin: encode an answer: %w", err)
	}
	_, err = r.bucket.Put(ctx, name, data, revision, ResponseTTL)
	return err
}

const Header = "Idempotency-Key"
