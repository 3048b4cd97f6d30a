package operator

import (
	"cmp"
	"context"
	"errors"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/diagnose/lasterror"
	"jetmesh/internal/engine/ledger"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/flows/flowstate"
	"jetmesh/internal/identity"
	"jetmesh/internal/outbox/relay"
	"jetmesh/internal/outbox/store"
	"jetmesh/mesh"
)

// NewRelayHost returns what a relay needs of this package.
func NewRelayHost(op Operator) relay.Host { return relayHost{op} }

// relayHost implements [relay.Host] with the schema's reads and the operator's decisions.
type relayHost struct{ op Operator }

func (h relayHost) ValidateSchema(ctx context.Context, conn *pgx.Conn) error {
	err := h.op.Schema.ValidateMigrations(ctx, conn)
	if _, mismatch := errors.AsType[*store.SchemaError](err); mismatch {
		return relay.Fatal(err)
	}
	return err
}

func (h relayHost) RefuseCopy(ctx context.Context) error {
	err := h.op.Schema.RefuseCopy(ctx, h.op.DB)
	if errors.Is(err, ErrCopy) {
		return relay.Fatal(err)
	}
	return err
}

func (h relayHost) RefuseReplaced(ctx context.Context) error {
	err := h.op.RefuseReplaced(ctx)
	if errors.Is(err, ErrReplaced) {
		return relay.Fatal(err)
	}
	return err
}

func (h relayHost) RequireMeta(ctx context.Context) error {
	stored, err := identity.Read(ctx, h.op.db(), h.op.Schema)
	if errors.Is(err, pgx.ErrNoRows) {
		return relay.Fatal(h.op.Schema.metaEmpty("run `jetmesh migrate up`"))
	}
	if stored.Unadopted() {
		return lasterror.ErrAwaitsAdoption
	}
	return nil
}

func (h relayHost) FormerSources(ctx context.Context) ([]string, error) {
	ids, err := h.op.Schema.Sources(ctx, h.op.db())
	return ids.Former, err
}

func (h relayHost) WaitingConsumers(ctx context.Context) (consumers []string, err error) {
	waiting, err := h.op.Schema.waitingConsumers(ctx, h.op.db(), 1)
	for _, w := range waiting {
		consumers = append(consumers, w.Consumer)
	}
	return consumers, err
}

func (h relayHost) Rows(ctx context.Context, ids []string) (map[string]relay.RowRef, error) {
	rows, err := h.op.Schema.rowsByID(ctx, h.op.db(), ids)
	if err != nil {
		return nil, err
	}
	refs := make(map[string]relay.RowRef, len(rows))
	for id, row := range rows {
		refs[id] = relay.RowRef{Consumer: row.Consumer, Generation: row.Generation}
	}
	return refs, nil
}

func (h relayHost) Park(ctx context.Context, eventID string, why error) (parked bool, err error) {
	_, err = h.op.decideOne(ctx, opPark, eventID, Action{ErrorCode: mesh.CodeUnpublished, ErrorMessage: why.Error()})
	if _, changed := errors.AsType[*StateError](err); changed {
		return false, nil
	}
	return err == nil, err
}

func (h relayHost) Skip(ctx context.Context, ids []string, reason string) error {
	targets := make([]Target, len(ids))
	for i, id := range ids {
		targets[i] = Target{ID: id, Generation: AnyGeneration}
	}
	for _, result := range h.op.DecideMany(flowstate.ClearingAway(ctx), OpSkip, targets, Action{By: "relay", Reason: reason}) {
		if result.Err != nil && !Refused(result.Err) {
			return result.Err
		}
	}
	return nil
}

func (h relayHost) RecordSkips(ctx context.Context, ids []string) error {
	todo := make([]*targetState, len(ids))
	for i, id := range ids {
		todo[i] = &targetState{Replayed: &Replayed{ID: id}, op: OpSkip}
	}
	checked, err := h.op.lookUp(ctx, todo)
	if err != nil {
		return err
	}
	now := h.op.Mesh.Now()
	byOwner := map[string][]*targetState{}
	for _, r := range todo {
		recorded := r.unreadable != nil || r.record != nil && r.record.Generation >= r.row.Generation
		if recorded || r.owner == "" || r.row.Status != store.StatusSkipped {
			continue
		}
		a := Action{By: "relay", Reason: "NATS had lost the skip"}
		if r.row.ReplacedBy() != "" {
			a.ID = OpReplace
		}
		r.row.Source = r.source
		rec := cmp.Or(r.record, firstRecord(&r.row.Event, r.owner, r.row.RetryCount, r.retries, now))
		r.next = nextRecord(OpSkip, *rec, 0, a, now)
		r.next.Generation = r.row.Generation // the row has the decision already
		byOwner[r.owner] = append(byOwner[r.owner], r)
	}
	for _, behind := range byOwner {
		_, errs := checked.storeRecords(ctx, behind, false)
		if err := cmp.Or(errs...); err != nil {
			return err
		}
	}
	return nil
}

func (h relayHost) ApplyRecord(ctx context.Context, rec *meshtype.Record) error {
	_, err := h.op.Schema.applyRecord(ctx, h.op.db(), opApplyRecord, rec)
	if _, settled := errors.AsType[*StateError](err); settled || errors.Is(err, store.ErrNotFound) {
		return nil
	}
	return err
}

func (h relayHost) ApplyDecision(ctx context.Context, rec *meshtype.Record) error {
	row, err := h.op.Schema.applyRecord(ctx, h.op.db(), opApplyRecord, rec)
	if _, settled := errors.AsType[*StateError](err); settled {
		err = closeOvertakenRecord(ctx, h.op.Mesh, row, rec)
	}
	if errors.Is(err, store.ErrNotFound) {
		return nil
	}
	return err
}

func (h relayHost) ReplayRecord(rec meshtype.Record, rowGeneration int, reason string) *meshtype.Record {
	return nextRecord(OpReplay, rec, rowGeneration, Action{By: ledger.ByRelay, Reason: reason, ResetRetries: true}, h.op.Mesh.Now())
}
