package admin

import (
	"context"

	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/admin/internal/erase"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// An Eraser removes a person's data: the payloads, headers and error texts of one aggregate, from an outbox and its
// mesh. It keeps ids, tenants, keys, types, times, statuses and error codes.
type Eraser struct {
	DB     *pgxpool.Pool // connected as the schema's owner
	Mesh   *mesh.Mesh    // connected as the NATS user admin
	Schema outbox.Schema // default "mesh"

	// Tenant spares the data of all other tenants. Data without a tenant is erased either way. If several tenants have the
	// aggregate, an erasure without Tenant returns [ErrSeveralTenants].
	Tenant string

	By, Reason string // who erases and why, for the audit log
	// SkipUnfinished skips the events and commands that are not handled yet. Otherwise they cause [ErrUnfinished],
	// as they always do in a copied database that shares them with its original.
	SkipUnfinished bool
	DryRun         bool // report what would be erased, and change nothing
}

// ErrUnfinished means that an erasure was refused because handlers still need some of the aggregate's events or
// commands. Nothing was changed.
var ErrUnfinished = erase.ErrUnfinished

// ErrSeveralTenants means that an erasure was refused because it names no tenant, and several have the aggregate.
// Nothing was changed.
var ErrSeveralTenants = erase.ErrSeveralTenants

// An Erasure reports what [Eraser.Erase] found.
type Erasure struct {
	Places []ErasedPlace `json:"places"`
	// Unfinished has the ids of events and commands that are scheduled, in flight or failed, including those that taps
	// and webhook endpoints wait for.
	Unfinished []string `json:"unfinished"`
	// WaitingFor names the consumers, webhook endpoints, flows and others that have not finished them, for an operator.
	WaitingFor []string `json:"waitingFor,omitempty"`
	// OtherOutboxes has the source ids of other outboxes with events of the aggregate in NATS. Each needs its own
	// erasure. The events of a retired outbox are erased with this one's.
	OtherOutboxes []string `json:"otherOutboxes"`
	NotReached    []string `json:"notReached"` // data that jetmesh cannot erase, described for an operator
	// Warnings says if nothing is known of the aggregate, as when its type is misspelt, or if it is unclear whose
	// data the erasure covers.
	Warnings []string `json:"warnings,omitempty"`
}

// An ErasedPlace is a table, stream or bucket, with the number of its entries that had content to erase.
type ErasedPlace struct {
	Name  string `json:"name"`
	Count int    `json:"count"`
	Error string `json:"error,omitempty"` // set if this table, stream or bucket was not erased completely
}

// Erase erases an aggregate. It reads every stream once. After an error, the report says which places are incomplete,
// and it is safe to call Erase again. A handler that runs during the erasure can store a new error text, which a second
// call removes.
func (e Eraser) Erase(ctx context.Context, aggregateType, aggregateID string) (report Erasure, err error) {
	found, err := erase.Request(e).Erase(ctx, aggregateType, aggregateID)
	report = Erasure{Unfinished: found.Unfinished, WaitingFor: found.WaitingFor, OtherOutboxes: found.OtherOutboxes, NotReached: found.NotReached, Warnings: found.Warnings}
	for _, place := range found.Places {
		report.Places = append(report.Places, ErasedPlace(place))
	}
	return report, err
}
