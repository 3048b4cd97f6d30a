package admin

import (
	"context"
	"time"

	"jetmesh/admin/api"
	"jetmesh/admin/internal/audit"
	"jetmesh/admin/internal/render"
	"jetmesh/mesh"
)

// Audit is the log of operators' actions, in the stream MESH_AUDIT. An action begins only after its entry is stored. A
// second entry records the outcome. Entries hold no payload and no secret. Methods are safe for concurrent use.
type Audit struct{ log *audit.Log }

// NewAudit returns the audit log of a mesh.
func NewAudit(m *mesh.Mesh) *Audit { return &Audit{audit.NewLog(m)} }

// An AuditFilter selects audit entries. An entry must match every field that is set.
type AuditFilter struct {
	Actor, Target, Outcome string
	From, To               time.Time // From is inclusive, To is exclusive
}

// List returns a page of entries, newest first, and the cursor of the next page. limit is 1 to 200. A page can be short
// or even empty although there is a next cursor.
//
// Deprecated: call the API with package client.
func (a *Audit) List(ctx context.Context, f AuditFilter, limit int, cursor string) (page []api.AuditEntry, next string, err error) {
	found, next, err := a.log.List(ctx, audit.Filter(f), limit, cursor)
	if err == nil && found != nil {
		err = render.ViaJSON(found, &page)
	}
	return page, next, err
}
