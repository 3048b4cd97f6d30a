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

// A Store keeps the response to each request, by token and Idempotency-Key. Responses stay for a day in the bucket
// mesh-admin, where all admin processes find them. A request claims its key before its action starts. If the process
// dies, the claim blocks repeats for a minute. A later repeat runs the action again, guarded by the record's state: a
// finished action is refused, or finds the existing record.
//
// An operation on rows has a different effect at each outbox, so each outbox stores its own response. The first outbox
// that sees an Idempotency-Key uses the plain bucket key. Other outboxes add their id to the key.
//
// An action in all outboxes has one response, which is stored once it is complete. Each outbox also stores the response
// to its own part, under [PartKey], so a repeat runs only the missing parts.
type Store struct{ bucket bucket.Bucket }

// NewStore returns the store in a mesh's admin bucket.
func NewStore(m *mesh.Mesh) Store { return Store{bucket.New(m)} }

const (
	ResponseTTL = 24 * time.Hour
	claimTTL    = time.Minute
	// maxResponseBytes bounds a stored response. NATS accepts a megabyte per message by default.
	maxResponseBytes = 512 << 10
)

// A Response is the stored response to a request. Until Done is set, it is the request's claim on its key.
type Response struct {
	Fingerprint string            `json:"fingerprint"`
	Outbox      string            `json:"outbox,omitempty"` // id of the outbox that responded; "" if the operation uses no rows, or the stored response names none
	Done        bool              `json:"done"`
	TooLarge    bool              `json:"tooLarge,omitempty"` // the body was too large to store, or was erased
	Status      int               `json:"status,omitempty"`
	Headers     map[string]string `json:"headers,omitempty"`
	Body        []byte            `json:"body,omitempty"`
	Incomplete  bool              `json:"-"` // an outbox has not done its part
}

var errOtherOutbox = errors.New("admin: the answer belongs to another outbox")

// Begin claims a key. It returns the response to an earlier request, or else the bucket key and revision of the new
// claim. own is the zero value if the operation uses no rows.
func (r Store) Begin(ctx context.Context, own bucket.OutboxID, tokenID, key, fingerprint string) (earlier *Response, name string, revision uint64, err error) {
	nameAt := func(outbox string) string { return "idem." + bucket.Digest(tokenID, key, outbox) }
	for _, outbox := range own.All() { // check the per-outbox keys first, because the response under the plain key may have expired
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
	claim, err := json.Marshal(Response{Fingerprint: fingerprint, Outbox: own.Current()})
	if err != nil {
		return nil, "", 0, fmt.Errorf("admin: encode an answer: %w", err)
	}
	expect := uint64(0)
	for range 3 {
		revision, err = r.bucket.Put(ctx, name, claim, expect, claimTTL)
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

// End replaces a claim with the response. After a temporary failure it removes the claim instead, so that a repeat runs
// the action again.
func (r Store) End(ctx context.Context, name string, revision uint64, a Response, code string) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), bucket.Timeout)
	defer cancel()
	if a.Incomplete || a.Status >= 500 || code == problem.CodeTooMany || code == problem.CodeConflict {
		return r.bucket.Remove(ctx, name, revision)
	}
	a.Done = true
	if len(a.Body) > maxResponseBytes {
		a.Body = nil
		a.TooLarge = true
	}
	data, err := json.Marshal(a)
	if err != nil {
		return fmt.Errorf("admin: encode an answer: %w", err)
	}
	_, err = r.bucket.Put(ctx, name, data, revision, ResponseTTL)
	return err
}

// PartKey returns the Idempotency-Key with which each outbox gets its part of an action in all outboxes.
func PartKey(key string) string { return "part:" + bucket.Digest(key) }

// Header is the request header that carries the key.
const Header = "Idempotency-Key"
