package typedocs

import (
	"context"
	"slices"
	"sync"
	"time"

	"jetmesh/admin/internal/handler"
	"jetmesh/internal/webhooks/catalog"
)

const (
	// schemasTTL is how long shapes are reused. Tenants read the catalog, and must not load NATS through it.
	schemasTTL  = 5 * time.Second
	readTimeout = 5 * time.Second
)

// Schemas completes the webhook catalog from shapes. The zero value is ready to use.
type Schemas struct {
	mu     sync.Mutex // also allows one validation at a time, which limits memory
	types  usages
	readAt time.Time
}

// Complete gives each listed type without a schema the one from its shapes, and returns the names of those types. It
// adds no type. A type stays without a schema if its example does not match: the operator's words take precedence.
func (s *Schemas) Complete(ctx context.Context, d *handler.Deps, listed []catalog.Type) (derived map[string]bool) {
	if !slices.ContainsFunc(listed, func(t catalog.Type) bool { return len(t.Schema) == 0 }) {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Since(s.readAt) > schemasTTL {
		s.refresh(ctx, *d)
	}
	derived = map[string]bool{}
	for i, t := range listed {
		if len(t.Schema) > 0 {
			continue
		}
		t.Schema = s.types.of(t.Name).schema()
		if t.Schema != nil && (len(t.Example) == 0 || t.Validate() == nil) {
			listed[i] = t
			derived[t.Name] = true
		}
	}
	return derived
}

// refresh keeps the last shapes if it fails: the catalog must not depend on more than its own bucket.
func (s *Schemas) refresh(ctx context.Context, d handler.Deps) {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	d.Peers = nil // outboxes know no shapes
	if types, err := readUsages(ctx, &d); err == nil {
		s.types = types
	}
	s.readAt = time.Now()
}
