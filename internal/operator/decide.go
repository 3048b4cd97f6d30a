package operator

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/ledger"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/outbox/store"
	"jetmesh/mesh"
)

// A targetState is the state of one target during an operation.
type targetState struct {
	*Replayed
	op             string
	wantGeneration int // the generation that the caller expects; see [Target]
	row            store.Row
	record         *meshtype.Record // nil if the event has no failure record
	next           *meshtype.Record
	revision       uint64
	source         string // the outbox's source id; a copied database has none of its own yet
	owner          string
	retries        int  // the event's retry limit at its owner
	ofOriginal     bool // the row is in a copy of its database
	superseded     bool // it is a copy from before a rebuild

	unreadable error // the error from reading the failure record, if any

	single bool      // the call is about this event alone: Action.Match applies, and the caller wants the row
	after  store.Row // the updated row; set only if single
}

// lookUp checks the database, and reads each target's row, owning subscription and failure record.
func (o Operator) lookUp(ctx context.Context, todo []*targetState) (checkedOperator, error) {
	ids := make([]string, len(todo))
	for i, r := range todo {
		ids[i] = r.ID
	}
	rows, err := o.schema().rowsByID(ctx, o.db(), ids)
	if err != nil {
		return checkedOperator{}, err
	}
	checked, stored, err := o.checkAllowingCopy(ctx)
	if err != nil {
		return checkedOperator{}, err
	}
	type audience struct {
		consumer   string
		hasMessage bool
	}
	owners, removed := map[audience]string{}, map[string]bool{}
	byOwner := map[string][]*targetState{}
	for _, r := range todo {
		row, ok := rows[r.ID]
		r.row = row
		r.source = stored.Sources().Source
		r.ofOriginal = stored.Unadopted()
		r.record = nil
		r.revision = 0
		r.owner = ""
		r.retries = mesh.MaxRetries(row.MaxRetries)
		r.unreadable = nil
		r.Err = nil
		r.Before = false
		r.Generation = 0
		r.Subscription = ""
		if !ok {
			continue
		}
		to := audience{row.Consumer, r.op != OpReplay && r.op != opPark && mayAwaitAck(row)}
		owner, known := owners[to]
		if !known {
			owner, err = o.ownerForDecision(ctx, r.op, row.Consumer)
			if err == nil && owner == "" && to.hasMessage {
				owner, err = o.formerOwner(ctx, row.Consumer)
				removed[owner] = true
			}
			if err != nil {
				return checkedOperator{}, err
			}
			owners[to] = owner
		}
		r.owner = owner
		if owner != "" {
			byOwner[owner] = append(byOwner[owner], r)
		}
	}
	if err := o.findSuperseded(ctx, todo); err != nil {
		return checkedOperator{}, err
	}
	for owner, all := range byOwner {
		retries, err := o.retriesAt(ctx, owner, 0)
		if err != nil {
			return checkedOperator{}, err
		}
		ids := make([]string, len(all))
		for i, r := range all {
			ids[i] = r.ID
		}
		records, err := engine.Of(o.Mesh).Ledger.Records(ctx, owner, ids)
		if err != nil {
			return checkedOperator{}, err
		}
		for i, r := range all {
			if rec := records[i].Record; removed[owner] && rec != nil && rec.Closed() {
				r.owner = "" // the record stops the message already, and no process will report it to the row
				continue
			}
			r.record = records[i].Record
			r.revision = records[i].Revision
			r.unreadable = records[i].Err
			r.retries = retries
			if r.row.MaxRetries != 0 {
				r.retries = mesh.MaxRetries(r.row.MaxRetries)
			}
		}
	}
	return checked, nil
}

func (o Operator) findSuperseded(ctx context.Context, todo []*targetState) error {
	var rows []*store.Row
	for _, r := range todo {
		if r.op == OpReplay || r.op == OpReplace {
			rows = append(rows, &r.row)
		}
	}
	superseded, err := o.schema().readCopies(ctx, o.db(), rows...)
	for _, r := range todo {
		r.superseded = superseded[r.ID]
	}
	return err
}

// admit refuses invalid targets, and recognises those that this action has already handled.
func (o Operator) admit(ctx context.Context, r *targetState, a Action, claims map[string]error) error {
	if r.row.ID == "" {
		return fmt.Errorf("%w: %s", store.ErrNotFound, r.ID)
	}
	if r.ofOriginal && r.owner != "" {
		return &StateError{Op: r.op, EventID: r.ID, Status: r.row.Status, Reason: unadoptedReason}
	}
	if r.unreadable != nil {
		return r.unreadable
	}
	if r.single && a.Match != nil {
		if err := a.Match(Version(r.row, r.record)); err != nil {
			return err
		}
	}
	generation := r.row.Generation
	if r.record != nil {
		generation = max(generation, r.record.Generation)
	}
	if a.ID != "" && r.wantGeneration != AnyGeneration && generation > r.wantGeneration {
		switch {
		case r.record != nil && r.record.DecisionID == a.ID:
			r.Before = true
			r.Generation = r.record.Generation
			r.Subscription = r.owner
			return nil
		case r.owner == "" && generation == r.wantGeneration+1 && r.row.Status == statusAfter[r.op]:
			// The row is already in the requested state. Without a failure record, it is unknown who changed it.
			r.Before = true
			r.Generation = generation
			return nil
		}
	}
	if err := checkTransition(r.op, r.row, r.record); err != nil {
		return err
	}
	if r.superseded {
		return errSuperseded(r.op, r.row)
	}
	if err := checkSkipOfReport(ctx, r.op, r.row, r.record); err != nil {
		return err
	}
	if r.wantGeneration != AnyGeneration && generation != r.wantGeneration {
		return &StateError{Op: r.op, EventID: r.ID, Status: r.row.Status, Reason: "another decision changed the event after it was selected"}
	}
	if r.op != OpReplay || r.owner != "" || r.row.PublishedAt == nil {
		return nil
	}
	// The event would go to its owner alone, and no owner is known.
	err, known := claims[r.row.Consumer]
	if !known {
		var name string
		if name, err = engine.Of(o.Mesh).Registry.ClaimedBy(ctx, r.row.Consumer); err == nil && name == "" {
			err = errNoOwner
		}
		claims[r.row.Consumer] = err
	}
	if errors.Is(err, errNoOwner) {
		return &StateError{Op: OpReplay, EventID: r.ID, Status: r.row.Status,
			Reason: fmt.Sprintf("subscriber %s has no handler any more: start its service, or skip the event", r.row.Consumer)}
	}
	return err
}

// decideOwned stores the records of events that have an owner. It returns the targets that were stored, the ones that
// had a conflict, and the decisions to close once the rows are updated.
func (o checkedOperator) decideOwned(ctx context.Context, todo []*targetState) (decided, again []*targetState, opened []ledger.Decision) {
	type group struct {
		owner   string
		passing bool
	}
	groups := map[group][]*targetState{}
	for _, r := range todo {
		// A decision about an event that failed in generation 0 can close early: its message can only come as a
		// redelivery, and redeliveries and replays always read the failure record.
		g := group{r.owner, r.record != nil && r.record.Generation == 0 && len(r.record.Attempts) > 0}
		groups[g] = append(groups[g], r)
	}
	for g, all := range groups {
		open, errs := o.storeRecords(ctx, all, g.passing)
		known := true
		for i, r := range all {
			switch {
			case errs[i] == nil:
				decided = append(decided, r)
			case errors.Is(errs[i], mesh.ErrConflict):
				again = append(again, r)
			default:
				// The write may still succeed, so keep the decision open.
				r.Err = errs[i]
				known = false
			}
		}
		if g.passing && known {
			opened = append(opened, open...)
		}
	}
	return decided, again, opened
}

// storeRecords opens the decisions of one owner and stores their records. A single event's decision is stored under
// the event's id, and the relay closes it.
func (o checkedOperator) storeRecords(ctx context.Context, todo []*targetState, passing bool) ([]ledger.Decision, []error) {
	if r := todo[0]; r.single {
		return nil, []error{engine.Of(o.Mesh).Ledger.Decide(ctx, r.next, r.revision)}
	}
	list := make([]ledger.Recorded, len(todo))
	for i, r := range todo {
		list[i] = ledger.Recorded{Record: r.next, Revision: r.revision}
	}
	return engine.Of(o.Mesh).Ledger.DecideMany(ctx, list, passing)
}

// updateRows applies the records to their rows, in one statement where possible. all reports whether every row was
// dealt with. again lists the targets without an owner that were changed concurrently.
func (o checkedOperator) updateRows(ctx context.Context, todo []*targetState) (again []*targetState, all bool) {
	var moved []string
	if len(todo) > 0 && !todo[0].single {
		records := make([]*meshtype.Record, len(todo))
		for i, r := range todo {
			records[i] = r.next
		}
		var err error
		if moved, err = o.schema().applyRecords(ctx, o.db(), lockRowsSkipLocked, records...); err != nil {
			failAll(todo, fmt.Errorf("outbox: %s events: %w", todo[0].op, err))
			return nil, false
		}
		slices.Sort(moved)
	}
	all = true
	for _, r := range todo {
		if _, ok := slices.BinarySearch(moved, r.ID); ok {
			continue
		}
		// Fall back to a single-row update. This is a single call, or the row was locked, or the relay, a later
		// decision or a handler of an older generation changed it first.
		row, err := o.schema().applyRecord(ctx, o.db(), r.op, r.next)
		if late := (*StateError)(nil); errors.As(err, &late) && r.owner != "" {
			if closing := closeOvertakenRecord(ctx, o.Mesh, row, r.next); closing != nil {
				all = false
				err = errors.Join(err, closing)
			}
		}
		if errors.Is(err, mesh.ErrConflict) {
			again = append(again, r)
			continue
		}
		r.Err = err
		if r.single {
			r.after = row
		}
		all = all && (err == nil || Refused(err))
	}
	return again, all
}

// rowsByID reads the columns that operations need, without payloads.
func (s Schema) rowsByID(ctx context.Context, db Querier, ids []string) (map[string]store.Row, error) {
	if err := s.Check(); err != nil {
		return nil, err
	}
	scan := func(row pgx.CollectableRow) (r store.Row, err error) {
		var maxRetries *int
		var published string
		err = row.Scan(&r.Seq, &r.ID, &r.Consumer, &r.Type, &r.AggregateType, &r.AggregateID, &r.IdempotencyKey, &r.TraceID,
			&maxRetries, &r.Status, &r.Generation, &r.RetryCount, &r.PublishedAt, &r.ContentType, &r.Attempt, &r.UpdatedAt, &r.DuplicateOf, &r.ErrorCode, &published)
		if published != "" {
			r.Headers = map[string]string{mesh.PublishedIDHeader: published}
		}
		store.SetMaxRetries(&r.Event, maxRetries)
		return r, err
	}
	rows, err := store.QueryAll(ctx, db, scan, s.SQL(`
		select o.seq, o.id::text, o.consumer, o.event_type, o.aggregate_type, o.aggregate_id, coalesce(o.idempotency_key, ''), o.trace_id,
			o.max_retries, o.status, o.generation, o.retry_count, o.published_at, o.content_type, o.attempt, o.updated_at, coalesce(o.duplicate_of, ''),
			coalesce(o.error_code, ''), coalesce(o.headers ->> '`+mesh.PublishedIDHeader+`', '')
		from {{schema}}.outbox o where o.id = any($1::uuid[])`), store.OnlyUUIDs(ids))
	if err != nil {
		return nil, fmt.Errorf("outbox: read events: %w", store.Schema(s).ExplainMissing(err))
	}
	found := make(map[string]store.Row, len(ids))
	for _, r := range rows {
		found[r.ID] = r
	}
	return found, nil
}
