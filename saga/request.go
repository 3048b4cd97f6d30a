package saga

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/engine/travel"
	"jetmesh/internal/jsonx/jsonfields"
	"jetmesh/internal/obs/advice"
	"jetmesh/internal/tenant"
	"jetmesh/mesh"
)

// A request holds a [Work]'s ID, Name, Request and Result.
type request struct {
	id          string
	name        string
	description any
	result      any

	digest []byte // of description
}

// scopesOf returns values of the column service, within which a Work.ID is unique. The last is the context's own, and
// those before it lack a tenant. No service's name has a slash.
func (x *Executor) scopesOf(ctx context.Context) []string {
	scopes := []string{x.cfg.Service}
	for _, header := range slices.Compact([]string{tenant.Header, x.cfg.Defaults.Tenant}) {
		if name := mesh.Header(ctx, header); name != "" {
			scopes = append(scopes, scopes[len(scopes)-1]+"/"+tenant.Digest(name))
		}
	}
	return scopes
}

func (r *run) ownScope() string { return r.scopes[len(r.scopes)-1] }

// A TakenError is returned for a Work.ID that was used with another Work.Request. The work has changed nothing. The
// error says nothing about the other request, which may be another customer's.
type TakenError struct {
	ID string // the Work.ID
}

func (e *TakenError) Error() string {
	return fmt.Sprintf("saga: the ID %q was used for a different request: give each request its own ID, "+
		"and keep what differs between its tries out of Work.Request", e.ID)
}

// A RepeatedError is returned for a repeated Work.ID whose first execution failed. [BrokenRules] and [IsNotApplied]
// give the same results for it as for the original error. To try again, use a new ID. A handler need not: if it returns
// the error of a saga that is undone, the ID is free for its retry.
type RepeatedError struct {
	Saga    string // the id of the first execution's saga
	Outcome string // OutcomeAborting, OutcomeCompensated or OutcomeDead
	Cause   string // the text of the first error
	failure storedFailure
}

// A storedFailure is the column result of a saga that has not committed. It classifies the saga's error, to build the
// RepeatedError for a repeated request. It has the Headers from the start, for a relay's compensations.
type storedFailure struct {
	Broken     RuleErrors `json:"broken,omitempty"`
	NotApplied bool       `json:"notApplied,omitempty"`
	Conflict   bool       `json:"conflict,omitempty"`

	Headers map[string]string `json:"headers,omitempty"`
}

func (e *RepeatedError) Error() string {
	return fmt.Sprintf("saga: a request with this ID has failed before (saga %s, %s): %s", e.Saga, e.Outcome, e.Cause)
}

// Unwrap returns the broken rules of the first execution, its refusal, or [ErrConflict].
func (e *RepeatedError) Unwrap() (errs []error) {
	for _, rule := range e.failure.Broken {
		errs = append(errs, rule)
	}
	if e.failure.NotApplied {
		errs = append(errs, NotApplied(errors.New(e.Cause)))
	}
	if e.failure.Conflict {
		errs = append(errs, ErrConflict)
	}
	return errs
}

// requestOf returns the unit's request, which is empty if no work has an ID.
func (x *Executor) requestOf(entries []anyWork) (found request, err error) {
	for _, e := range entries {
		q := e.request()
		switch {
		case q.id == "":
			continue
		case found.id != "":
			return found, errors.New("saga: Work.ID is set twice in one unit; set it on one work")
		case x.store == nil:
			return found, errors.New("saga: an executor with InMemory cannot remember a Work.ID: remove one of them")
		}
		found = q
	}
	if found.id == "" {
		return found, nil
	}
	found.digest, err = digestOf(found.description)
	if err != nil || found.result == nil {
		return found, err
	}
	v := reflect.ValueOf(found.result)
	if v.Kind() != reflect.Pointer || v.IsNil() {
		return found, fmt.Errorf("saga: Work.Result must be a pointer that is not nil; it is a %T", found.result)
	}
	if err := checkJSON(v.Type(), true); err != nil {
		return found, fmt.Errorf("saga: Work.Result does not survive JSON: %w", err)
	}
	return found, nil
}

// executeOnce executes the unit unless its Work.ID was seen before. If two executions race, the unique index on request
// ids picks the winner.
func (r *run) executeOnce(ctx context.Context) (repeated bool, err error) {
	r.warnOfUnnamedWork(ctx)
	r.request.id = travel.Suffix(ctx).Append(r.request.id)
	first, err := r.findRequest(ctx)
	if err != nil {
		return false, err
	}
	if first != nil {
		return true, r.repeat(first)
	}
	if err = r.execute(ctx); err == nil || r.loggedSteps > 0 {
		return false, err
	}
	// No action was called. A concurrent execution may have won the race, or COMMIT may have succeeded with its
	// response lost, so look the request up again.
	first, _ = r.findRequest(ctx)
	switch {
	case first == nil:
		return false, err
	case first.id != r.header.ID, errors.Is(err, ErrInProgress):
		return true, r.repeat(first)
	case r.inDoubt:
		return false, nil
	}
	return false, err
}

// A storedRequest is the saga of a request's first execution.
type storedRequest struct {
	id, outcome, cause, result string
	codes                      []string // of its steps
	differs                    bool     // it has another digest
}

// A request without a tenant may be this one, from before the service named tenants. So it counts unless it differs.
//
// A request is stored under its unit's name, where every release looks for it. The name of the work with the ID counts
// too, since a deploy may have put another work before it.
const findRequest = `
select id::text, outcome, coalesce(cause, ''), coalesce(result::text, ''), array(select code from {{schema}}.saga_step where saga_id = h.id order by seq), differs
from {{schema}}.saga h, lateral (select coalesce(request_digest <> $6, false) as differs) d
where request_id = $1 and service = any($2) and name in ($3, $5) and (service = $4 or not differs)
order by length(service) desc, name = $3 desc limit 1`

func (r *run) findRequest(ctx context.Context) (*storedRequest, error) {
	var s storedRequest
	ownName := cmp.Or(r.request.name, r.name())
	err := r.x.store.db.QueryRow(ctx, r.x.store.schema.SQL(findRequest), r.request.id, r.scopes, r.name(), r.ownScope(), ownName, r.request.digest).
		Scan(&s.id, &s.outcome, &s.cause, &s.result, &s.codes, &s.differs)
	if errors.Is(err, pgx.ErrNoRows) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("saga: look up Work.ID: %w", explainSchema(err))
	}
	return &s, nil
}

// repeat answers a request whose ID is taken. Even with the same Work.Request it may be another work's, as when an order
// is paid and then refunded: works without a name share their IDs, and so do units that begin with the same work.
func (r *run) repeat(first *storedRequest) error {
	if first.differs {
		return &TakenError{ID: r.request.id}
	}
	if r.request.name != r.name() && r.isOtherWork(first.codes) {
		return fmt.Errorf("saga: Work.ID was used by another work (saga %s, which called %q): give each work its own Work.Name, "+
			"and add the one with the ID first to its Unit", first.id, first.codes[0])
	}
	return first.repeatOutcome(r.request)
}

// isOtherWork reports whether the unit has no action in common with the stored steps. A repeat runs no Logic, so a unit
// whose requirements are not all known is judged by its aggregates.
func (r *run) isOtherWork(codes []string) bool {
	for _, e := range r.works {
		r.collect(e)
	}
	return len(codes) > 0 && !slices.ContainsFunc(codes, func(code string) bool {
		act := r.x.actions.find(code)
		switch {
		case act == nil: // it may have been renamed
			return true
		case len(r.queue) > 0 && !slices.ContainsFunc(r.works, anyWork.hasLogic):
			return slices.ContainsFunc(r.queue, func(q queuedRequirement) bool { return reflect.TypeOf(q.value) == act.requirementType })
		}
		return slices.ContainsFunc(r.works, func(e anyWork) bool { return reflect.TypeOf(e.aggregate()).AssignableTo(act.aggregateType) })
	})
}

// repeatOutcome returns Execute's result for a repeated request, and fills in Work.Result if the first execution
// committed.
func (s *storedRequest) repeatOutcome(q request) error {
	switch s.outcome {
	case OutcomeRunning:
		return fmt.Errorf("%w (saga %s)", ErrInProgress, s.id)
	case OutcomeCommitted:
		return s.fillResult(q.result)
	}
	e := &RepeatedError{Saga: s.id, Outcome: s.outcome, Cause: s.cause}
	_ = decode([]byte(s.result), &e.failure) // most failures have no stored classification, only a text
	return e
}

// fillResult fails rather than leave a Work.Result empty.
func (s *storedRequest) fillResult(result any) error {
	if result == nil {
		return nil
	}
	if s.result == "" {
		return fmt.Errorf("saga %s has committed, but stored no result: its first request had no Work.Result", s.id)
	}
	stored := []byte(s.result)
	if err := decodeAnew(stored, result); err != nil {
		return fmt.Errorf("saga %s has committed, but its stored result does not fit Work.Result: %w", s.id, err)
	}
	if renamed := renamedField(result, stored, nil); renamed != "" {
		return fmt.Errorf("saga %s has committed, but Work.Result %s: keep the old JSON name", s.id, renamed)
	}
	return nil
}

const beginRequest = `
with h as (
	insert into {{schema}}.saga (id, name, owner, trace_id, due_at, request_id, service, result, request_digest, epoch)
	values ($1::uuid, $2, $3, $4, now() + $5::interval, $6, $7, $8::json, $9, $10) on conflict do nothing returning id
)`

// beginRequest replaces sagaLog.Begin for a saga with a Work.ID. It returns ErrInProgress if the ID is taken.
func (r *run) beginRequest(ctx context.Context, first loggedStep) error {
	h := r.header
	err := r.x.store.insertStep(ctx, "begin a saga", first, beginRequest, h.ID, h.Name, h.Owner, h.TraceID, h.Lease, r.request.id, r.ownScope(),
		nullIfEmpty(h.undoState), r.request.digest, h.Epoch)
	if errors.Is(err, ErrFenced) {
		return ErrInProgress
	}
	return err
}

const commitRequest = `
insert into {{schema}}.saga (id, name, outcome, owner, trace_id, due_at, settled_at, request_id, service, request_digest)
values ($1::uuid, $2, 'committed', '', $3, now(), now(), $4, $5, $6) on conflict do nothing`

// commitRequest records the Work.ID of a saga that called no action, by inserting its row in the business transaction.
func (r *run) commitRequest(ctx context.Context, tx pgx.Tx) error {
	tag, err := tx.Exec(ctx, r.x.store.schema.SQL(commitRequest), r.header.ID, r.header.Name, r.header.TraceID, r.request.id, r.ownScope(), r.request.digest)
	if err != nil {
		return fmt.Errorf("saga: store Work.ID: %w", err)
	}
	if tag.RowsAffected() == 0 {
		return ErrInProgress
	}
	return nil
}

// storeResult stores Work.Result. Without one it removes the stored headers, which a repeat would take for the result.
func (r *run) storeResult(ctx context.Context, tx pgx.Tx) (err error) {
	var result []byte
	switch {
	case r.request.result != nil:
		result, err = encode(r.request.result)
	case r.request.id == "" || r.loggedSteps == 0 || len(r.headers) == 0:
		return nil
	}
	if err == nil {
		_, err = tx.Exec(ctx, r.x.store.schema.SQL(`update {{schema}}.saga set result = $2::json where id = $1::uuid`), r.header.ID, nullableJSON(result))
	}
	if err != nil {
		return fmt.Errorf("saga: store Work.Result: %w", err)
	}
	r.warnOfLostResult(ctx)
	return nil
}

// warnOfLostResult runs only in tests, because the caller may not need the value.
func (r *run) warnOfLostResult(ctx context.Context) {
	if !advice.InTest(ctx) {
		return
	}
	if field, remedy := jsonfields.Lost(r.request.result); remedy != "" {
		field = fmt.Sprintf("%T%s", r.request.result, field)
		advice.LostValue.WarnOnce(ctx, r.name()+" "+field).Str("name", r.name()).Str("field", field).Str("remedy", remedy).
			Msg("a value of Work.Result does not survive JSON, so a repeat will not get it")
	}
}

// storeFailure stores the classification of cause for repeated requests. It runs before the saga is settled, so that a
// repeated request never sees the failure without its broken rules.
func (r *run) storeFailure(ctx context.Context, cause error) error {
	f := storedFailure{BrokenRules(cause), IsNotApplied(cause), errors.Is(cause, ErrConflict), r.headers}
	if r.request.id == "" || len(f.Broken) == 0 && !f.NotApplied && !f.Conflict {
		return nil
	}
	result, err := encode(f)
	if err == nil {
		_, err = r.x.store.db.Exec(ctx, r.x.store.schema.SQL(`
			update {{schema}}.saga set result = $2::json where id = $1::uuid and outcome = 'running' and epoch = $3`),
			r.header.ID, nullableJSON(result), r.header.Epoch)
	}
	return err
}
