package endpoints

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/google/uuid"

	"jetmesh/internal/jsx/kv"
	"jetmesh/mesh"
	"jetmesh/webhook"
)

// ErrNotFound: there is no such endpoint.
var ErrNotFound = errors.New("webhook: there is no such endpoint")

const keyPrefix = "endpoint."

// A Registry keeps endpoints in the KV bucket mesh-webhooks, one document each. Methods are safe for concurrent use; changes are
// compare-and-set, and of two at once one gets [mesh.ErrConflict]. To change needs a connection of the admin role.
type Registry struct {
	documents mesh.Documents
	directory *directory
	set       *kv.Set
}

// NewRegistry makes it on a mesh, on a connection of the webhook or the admin role.
func NewRegistry(m *mesh.Mesh) Registry {
	documents := mesh.Documents{Mesh: m, Bucket: m.Names.WebhooksBucket()}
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
	if json.Unmarshal(data, &e) != nil || keyPrefix+e.ID != key { // the error may hold a secret
		return e, fmt.Errorf("webhook: key %s in the endpoint bucket does not hold an endpoint: delete the key", key)
	}
	return e, nil
}

// Get reads an endpoint, or returns [ErrNotFound].
func (r Registry) Get(ctx context.Context, id string) (Endpoint, error) {
	if parsed, err := uuid.Parse(id); err != nil || parsed.String() != id {
		return Endpoint{}, fmt.Errorf("%w: %.80q", ErrNotFound, id) // and no key
	}
	data, revision, found, err := r.documents.Get(ctx, keyPrefix+id)
	if err != nil {
		return Endpoint{}, err
	}
	if !found {
		return Endpoint{}, fmt.Errorf("%w: %s", ErrNotFound, id)
	}
	return decode(keyPrefix+id, data, revision)
}

// Update puts an endpoint in the place of the one of its id, at the revision that was read, 0 for whatever there is. Fields
// masked as by [Endpoint.Shown] keep their stored values, and so do the secrets if none are given.
func (r Registry) Update(ctx context.Context, e Endpoint, by string) (Endpoint, error) {
	return r.change(ctx, e.ID, e.Revision, by, func(old *Endpoint) error {
		e.keepHidden(old)
		for field, changed := range map[string]bool{"owner": e.Owner && !old.Owner, "ordered": e.Ordered && !old.Ordered, "tenant": e.Tenant != "" && e.Tenant != old.Tenant} {
			if changed {
				return &mesh.FieldError{Field: field, Reason: "cannot be changed: make another endpoint"}
			}
		}
		e.Owner, e.Ordered, e.Tenant, e.QueuedAt, e.Draining = old.Owner, old.Ordered, old.Tenant, old.QueuedAt, old.Draining
		e.DefaultScheme = old.DefaultScheme && (e.Settings.Scheme == "" || e.Settings.Scheme == old.Settings.Scheme)
		if err := e.complete(); err != nil {
			return err
		}
		if !slices.Equal(e.Consumers, old.Consumers) {
			return &mesh.FieldError{Field: "consumers", Reason: "cannot be changed, since the endpoint has one stream position for all its consumers: make another endpoint"}
		}
		e.CreatedAt = old.CreatedAt
		*old = e
		return nil
	})
}

// mostSecrets that sign at once.
const mostSecrets = 10

// Rotate gives an endpoint a new secret. Requests are signed with the ones before too, until keep has passed.
func (r Registry) Rotate(ctx context.Context, id, secret string, keep time.Duration, revision uint64, by string) (Endpoint, error) {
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
		if len(secrets) > mostSecrets {
			return &mesh.FieldError{Field: "secret", Reason: fmt.Sprintf("would be the %dth active secret: wait until an older secret has expired", len(secrets))}
		}
		e.Settings.Secrets = secrets
		return e.complete()
	})
}

// Remove deletes an endpoint at the revision that was read, 0 for any revision, and returns the deleted endpoint. Its tap is the caller's to
// remove, when no process runs it any more.
func (r Registry) Remove(ctx context.Context, id string, revision uint64) (Endpoint, error) {
	old, err := r.at(ctx, id, revision)
	if err != nil {
		return Endpoint{}, err
	}
	_, err = r.documents.Put(ctx, keyPrefix+id, nil, old.Revision, 0)
	return old, err
}

// at reads an endpoint that is still at a revision, or at any if that is 0.
func (r Registry) at(ctx context.Context, id string, revision uint64) (Endpoint, error) {
	e, err := r.Get(ctx, id)
	if err == nil && revision != 0 && revision != e.Revision {
		err = mesh.ErrConflict
	}
	return e, err
}

func (r Registry) change(ctx context.Context, id string, revision uint64, by string, fn func(*Endpoint) error) (Endpoint, error) {
	e, err := r.at(ctx, id, revision)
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
	e.UpdatedAt, e.UpdatedBy = r.documents.Mesh.Now().UTC(), by
	return r.store(ctx, e, revision)
}

// mostDocument leaves room for further secrets below the bucket's limit of 64 KiB.
const mostDocument = 60 << 10

func encode(e Endpoint) ([]byte, error) {
	data, err := json.Marshal(e)
	if err != nil {
		return nil, fmt.Errorf("webhook: encode endpoint %s: %w", e.ID, err)
	}
	if len(data) > mostDocument {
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
