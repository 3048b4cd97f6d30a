package endpoints

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/google/uuid"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/check"
	"jetmesh/internal/natsx/kv"
	"jetmesh/mesh"
	"jetmesh/webhook"
)

// ErrNotFound means that the endpoint does not exist.
var ErrNotFound = errors.New("webhook: there is no such endpoint")

const keyPrefix = "endpoint."

// A Registry stores endpoints in the KV bucket mesh-webhooks, one document each. It is safe for concurrent use. Changes
// use compare-and-set, so one of two concurrent changes fails with [mesh.ErrConflict]. They need a connection with the
// admin role.
type Registry struct {
	documents engine.Documents
	directory *directory
	set       *kv.Set
}

// NewRegistry returns the registry of a mesh, whose connection must have the webhook or the admin role.
func NewRegistry(m *mesh.Mesh) Registry {
	documents := engine.Documents{Mesh: m, Bucket: m.Names.WebhooksBucket()}
	return Registry{documents, newDirectory(documents), kv.OpenSet(m.JetStream(), documents.Bucket, keyPrefix+"*")}
}

// List reads all endpoints, the oldest first.
func (r Registry) List(ctx context.Context) ([]Endpoint, error) {
	own, err := NewRegistry(r.documents.Mesh).Current(ctx)
	list := make([]Endpoint, len(own))
	for i, e := range own {
		list[i] = *e
	}
	return list, err
}

func decode(key string, data []byte, revision uint64) (Endpoint, error) {
	e := Endpoint{Revision: revision}
	if json.Unmarshal(data, &e) != nil || keyPrefix+e.ID != key { // do not wrap the error: it may quote a secret
		return e, fmt.Errorf("webhook: key %s in the endpoint bucket does not hold an endpoint: delete the key", key)
	}
	e.orderOwner()
	return e, nil
}

// Get reads an endpoint, or returns [ErrNotFound].
func (r Registry) Get(ctx context.Context, id string) (Endpoint, error) {
	if parsed, err := uuid.Parse(id); err != nil || parsed.String() != id {
		return Endpoint{}, fmt.Errorf("%w: %.80q", ErrNotFound, id) // the id may not even be a valid KV key
	}
	data, revision, found, err := r.documents.Get(ctx, keyPrefix+id)
	if err != nil {
		return Endpoint{}, err
	}
	if !found {
		return Endpoint{}, fmt.Errorf("%w: %s", ErrNotFound, id)
	}
	e, err := decode(keyPrefix+id, data, revision)
	if err == nil {
		err = r.readCatalog(ctx, &e)
	}
	return e, err
}

// Update replaces the endpoint with e's id, if it is still at e.Revision; 0 means any revision. Fields masked by
// [Endpoint.Shown] keep their stored values, and so do the secrets if none are given. With neither Tenant nor AllTenants,
// the stored choice stays.
func (r Registry) Update(ctx context.Context, e Endpoint, by string) (Endpoint, error) {
	wasUndecided := false
	updated, err := r.change(ctx, e.ID, e.Revision, by, func(old *Endpoint) error {
		e.restoreMasked(old)
		for field, changed := range map[string]bool{"owner": e.Owner && !old.Owner, "ordered": e.Ordered && !old.Ordered, "unordered": e.Unordered && old.Ordered} {
			if changed {
				return &mesh.FieldError{Field: field, Reason: "cannot be changed: make another endpoint"}
			}
		}
		e.Owner = old.Owner
		e.Ordered = old.Ordered
		e.Unordered = old.Unordered
		wasUndecided = old.Undecided()
		if err := e.keepTenants(old); err != nil {
			return err
		}
		e.QueuedAt = old.QueuedAt
		e.DefaultScheme = old.DefaultScheme && (e.Settings.Scheme == "" || e.Settings.Scheme == old.Settings.Scheme)
		if err := e.complete(); err != nil {
			return err
		}
		if !slices.Equal(e.Consumers, old.Consumers) {
			return &mesh.FieldError{Field: "consumers", Reason: "cannot be changed: make another endpoint"}
		}
		if err := r.nameTypes(ctx, &e, old); err != nil {
			return err
		}
		e.CreatedAt = old.CreatedAt
		*old = e
		return nil
	})
	if err == nil && wasUndecided && !updated.Undecided() {
		r.noteChoice(ctx, &updated)
	}
	r.syncTopicsOf(ctx, &updated)
	return updated, err
}

// maxSecrets limits how many secrets of an endpoint can be active at once.
const maxSecrets = 10

// Rotate gives an endpoint a new secret. The previous secrets also keep signing requests, for at most the duration
// keep.
func (r Registry) Rotate(ctx context.Context, id, secret string, keep time.Duration, revision uint64, by string) (Endpoint, error) {
	if err := check.Retention("keep", keep); err != nil {
		return Endpoint{}, err
	}
	return r.change(ctx, id, revision, by, func(e *Endpoint) error {
		now := r.documents.Mesh.Now().UTC()
		secrets := []webhook.Secret{{Value: secret}}
		for _, s := range e.Settings.Secrets {
			if end := now.Add(keep); s.NotAfter.IsZero() || s.NotAfter.After(end) {
				s.NotAfter = end
			}
			if s.NotAfter.After(now) && s.Value != secret {
				secrets = append(secrets, s)
			}
		}
		if len(secrets) > maxSecrets {
			return &mesh.FieldError{Field: "secret", Reason: fmt.Sprintf("would be the %dth active secret: wait until an older secret has expired", len(secrets))}
		}
		e.Settings.Secrets = secrets
		return e.complete()
	})
}

// Remove deletes an endpoint if it is still at revision, where 0 means any, and returns it. An admin server then removes
// the endpoint's queue or durable.
func (r Registry) Remove(ctx context.Context, id string, revision uint64) (Endpoint, error) {
	old, err := r.getAtRevision(ctx, id, revision)
	if err != nil {
		return Endpoint{}, err
	}
	if _, err = r.documents.Put(ctx, keyPrefix+id, nil, old.Revision, 0); err == nil {
		r.syncTopicsOf(ctx, &old)
	}
	return old, err
}

// getAtRevision reads an endpoint. It returns mesh.ErrConflict if revision is not 0 and is not the current one.
func (r Registry) getAtRevision(ctx context.Context, id string, revision uint64) (Endpoint, error) {
	e, err := r.Get(ctx, id)
	if err == nil && revision != 0 && revision != e.Revision {
		err = mesh.ErrConflict
	}
	return e, err
}

func (r Registry) change(ctx context.Context, id string, revision uint64, by string, fn func(*Endpoint) error) (Endpoint, error) {
	e, err := r.getAtRevision(ctx, id, revision)
	if err != nil {
		return Endpoint{}, err
	}
	revision = e.Revision
	if err := fn(&e); err != nil {
		return Endpoint{}, err
	}
	return r.put(ctx, e, revision, by)
}

func (r Registry) put(ctx context.Context, e Endpoint, revision uint64, by string) (Endpoint, error) {
	e.UpdatedAt = r.documents.Mesh.Now().UTC()
	e.UpdatedBy = by
	return r.store(ctx, e, revision)
}

// maxDocumentBytes stays below the bucket's limit of 64 KiB, to leave room for secret rotations.
const maxDocumentBytes = 60 << 10

func encode(e Endpoint) ([]byte, error) {
	data, err := json.Marshal(e)
	if err != nil {
		return nil, fmt.Errorf("webhook: encode endpoint %s: %w", e.ID, err)
	}
	if len(data) > maxDocumentBytes {
		return nil, &mesh.FieldError{Field: "headers", Reason: "with certificates, filters and the transformation take more than 60 KiB: shorten them"}
	}
	return data, nil
}

func (r Registry) store(ctx context.Context, e Endpoint, revision uint64) (Endpoint, error) {
	data, err := encode(e)
	if err != nil {
		return Endpoint{}, err
	}
	if e.Revision, err = r.documents.Put(ctx, keyPrefix+e.ID, data, revision, 0); err != nil {
		return Endpoint{}, err
	}
	return e, nil
}
