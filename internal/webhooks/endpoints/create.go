package endpoints

import (
	"context"
	"fmt"
	"time"

	"github.com/google/uuid"
)

// Create stores a new endpoint under a generated id. The endpoint receives events that reach NATS from now on. Invalid fields
// are reported as joined [mesh.FieldError]s. The limit is 20,000 endpoints, of which at most 200 can be owners.
func (r Registry) Create(ctx context.Context, e Endpoint, by string) (Endpoint, error) {
	return r.CreateIf(ctx, e, by, func([]*Endpoint) error { return nil })
}

// CreateIf is like [Registry.Create], but fails if allow returns an error for the existing endpoints. Use it to enforce
// your own limits. No process can add or change an endpoint between that check and the write. allow may be called
// several times, and must not modify the endpoints.
func (r Registry) CreateIf(ctx context.Context, e Endpoint, by string, allow func(existing []*Endpoint) error) (Endpoint, error) {
	e.DefaultScheme = e.Settings.Scheme == "" && schemeFor(e.Settings.Secrets) != ""
	if err := e.complete(); err != nil {
		return Endpoint{}, err
	}
	if err := r.nameTypes(ctx, &e, new(Endpoint)); err != nil {
		return Endpoint{}, err
	}
	id, err := uuid.NewV7()
	if err != nil {
		return Endpoint{}, fmt.Errorf("webhook: make an id: %w", err)
	}
	e.ID = id.String()
	e.Revision, err = r.set.Add(ctx, keyPrefix+e.ID, func() ([]byte, error) {
		err := r.admit(ctx, &e, allow)
		if err == nil && e.Owner {
			err = r.succeedOwner(ctx, &e)
		}
		if err != nil {
			return nil, err
		}
		now := r.documents.Mesh.Now().UTC()
		e.CreatedAt = now
		e.UpdatedAt = now
		e.UpdatedBy = by
		e.QueuedAt = (time.Time{})
		if e.Queued() {
			e.QueuedAt = now
		}
		return encode(e)
	})
	if err == nil && e.Owner {
		err = r.claim(ctx, &e)
	}
	if err != nil {
		return Endpoint{}, err
	}
	r.syncTopicsOf(ctx, &e)
	return e, nil
}
