package admin

import (
	"cmp"
	"context"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/audit"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// Audit is the log of operators' actions, in the stream MESH_AUDIT. An action begins only after its entry is stored. A
// second entry records the outcome. Entries hold no payload and no secret. Methods are safe for concurrent use.
type Audit struct {
	mesh *mesh.Mesh
	log  *audit.Log
}

// NewAudit returns the audit log of a mesh.
func NewAudit(m *mesh.Mesh) *Audit { return &Audit{m, audit.NewLog(m)} }

// CopyTo brings the audit log's copy in a database up to date.
func (a *Audit) CopyTo(ctx context.Context, db *pgxpool.Pool, schema outbox.Schema) error {
	return audit.NewCopy(a.mesh, db, schema, *a.mesh.Logger()).Sync(ctx)
}

// Record writes an audit entry, runs the action, and writes a second entry with its outcome. If the first entry cannot
// be stored, the action does not run.
func (a *Audit) Record(ctx context.Context, e client.AuditEntry, action func() (refused bool, err error)) error {
	e.At = time.Now().UTC()
	e.RequestId = uuid.NewString()
	e.Outcome = audit.OutcomeBegun
	if err := a.log.Write(ctx, e); err != nil {
		return err
	}
	refused, err := action()
	switch {
	case refused:
		e.Outcome = audit.OutcomeRefused
	case err != nil:
		e.Outcome = audit.OutcomeFailed
	default:
		e.Outcome = audit.OutcomeOK
	}
	ending, cancel := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second) // record the outcome even if the action was interrupted
	defer cancel()
	return cmp.Or(err, a.log.Write(ending, e))
}
