package endpoints

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"jetmesh/internal/webhooks/hookstream"
	"jetmesh/mesh"
	"jetmesh/webhook"
)

// Undecided reports whether nobody has chosen whose events the endpoint gets. It then gets only those without a tenant.
func (e *Endpoint) Undecided() bool { return e.Tenant == "" && !e.AllTenants && !e.Owner }

// Allows reports whether the endpoint may get an event of this type and tenant that passes its filters. Only an
// endpoint that a [Registry] has returned knows the catalog.
func (e *Endpoint) Allows(eventType, tenant string) bool {
	switch {
	case e.Undecided():
		return tenant == ""
	case e.Tenant == "":
		return true
	}
	return slices.Contains(e.Named, eventType) || e.catalog.has(eventType)
}

// allowsNoType reports whether a tenant's endpoint can get no event at all.
func (e *Endpoint) allowsNoType() bool {
	return e.Tenant != "" && !e.Inheriting && !slices.ContainsFunc(slices.Concat(e.Named, e.catalog.list()), e.WantsType)
}

// exactTypes returns the entries of Types that name a type. A prefix names none: it also matches internal events.
func (e *Endpoint) exactTypes() []string {
	return slices.DeleteFunc(slices.Clone(e.Types), func(t string) bool { return strings.HasSuffix(t, "*") })
}

// takesUnnamedTypes reports whether the filter passes types that it does not name.
func (e *Endpoint) takesUnnamedTypes() bool {
	return len(e.Types) == 0 || len(e.exactTypes()) < len(e.Types)
}

// keepTenants fills in the choice of tenants from old, and refuses a change that would widen a tenant's endpoint.
func (e *Endpoint) keepTenants(old *Endpoint) error {
	switch {
	case old.Tenant != "" && (e.AllTenants || e.Tenant != "" && e.Tenant != old.Tenant):
		return &mesh.FieldError{Field: "tenant", Reason: "cannot be changed: make another endpoint"}
	case e.Tenant == "" && !e.AllTenants:
		e.Tenant = old.Tenant
		e.AllTenants = old.AllTenants
	}
	return nil
}

// nameTypes sets the types that are allowed besides the catalog's. old is the zero Endpoint if e is new.
func (r Registry) nameTypes(ctx context.Context, e, old *Endpoint) error {
	e.Named = old.Named
	e.Inheriting = old.Inheriting
	e.Inherited = old.Inherited
	e.Narrowed = old.Narrowed || old.ID != "" && old.Tenant != e.Tenant
	given := e.NameTypes || old.Tenant == "" || !slices.Equal(e.Types, old.Types) // a change of another setting names nothing
	e.NameTypes = false
	if err := r.readCatalog(ctx, e); err != nil || e.Tenant == "" {
		return err
	}
	if e.ByTenant {
		e.ByTenant = false
		for _, name := range e.exactTypes() {
			if !slices.Contains(old.Types, name) && !e.Allows(name, e.Tenant) {
				return &mesh.FieldError{Field: "types", Reason: fmt.Sprintf("must be among `jetmesh webhooks types ls`, and %.80q is not", name)}
			}
		}
		return nil
	}
	if given { // inherited types are in no filter, and stay
		kept := slices.DeleteFunc(slices.Clone(old.Named), func(t string) bool { return slices.Contains(old.Types, t) })
		e.Named = union(kept, e.exactTypes())
	}
	return nil
}

func union(a, b []string) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b))))
}

// noteChoice ends the alarm of an endpoint that was undecided. The choice is stored, so a failure is left to the admin
// server.
func (r Registry) noteChoice(ctx context.Context, e *Endpoint) {
	if err := webhook.NewStates(r.documents.Mesh).NoteChoice(ctx, SubscriptionOf(e.ID), StateKey); err != nil {
		r.documents.Mesh.Logger().Debug().Err(err).Str("endpoint", e.ID).Msg("cannot note the choice of a webhook endpoint's tenants; retrying later")
	}
}

// readCatalog lets a tenant's endpoint know the catalog, unless that cannot allow it any further type.
func (r Registry) readCatalog(ctx context.Context, e *Endpoint) error {
	unnamed := func(t string) bool { return !slices.Contains(e.Named, t) }
	if e.Tenant == "" || len(e.Types) > 0 && !slices.ContainsFunc(e.Types, unnamed) {
		return nil
	}
	e.catalog = new(typeSet)
	return r.documents.All(ctx, hookstream.CatalogPrefix+">", func(key string, _ []byte, _ uint64) {
		e.catalog.set(strings.TrimPrefix(key, hookstream.CatalogPrefix), true)
	})
}

// A typeSet holds the names of the catalog's types. It is safe for concurrent use, and nil is empty.
type typeSet struct {
	mu    sync.RWMutex
	names map[string]bool
}

func (s *typeSet) has(name string) bool {
	if s == nil {
		return false
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.names[name]
}

func (s *typeSet) list() []string {
	if s == nil {
		return nil
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	return slices.Collect(maps.Keys(s.names))
}

func (s *typeSet) set(name string, listed bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.names == nil {
		s.names = map[string]bool{}
	}
	if listed {
		s.names[name] = true
	} else {
		delete(s.names, name)
	}
}
