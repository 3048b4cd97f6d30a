package saga

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	actions "jetmesh/internal/engine/action"
	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/identity"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/mesh"
)

// checkText rejects text that is longer than limit bytes or that Postgres cannot store.
func checkText(field, text string, limit int) error {
	switch {
	case len(text) > limit:
		return &mesh.FieldError{Field: field, Reason: fmt.Sprintf("is longer than %d bytes", limit)}
	case !utf8.ValidString(text) || strings.ContainsRune(text, 0):
		return &mesh.FieldError{Field: field, Reason: "must be valid UTF-8 without a NUL"}
	}
	return nil
}

// checkAggregates refuses a missing aggregate, and an aggregate that would be saved twice.
func checkAggregates(entries []anyWork) error {
	seen := map[any]int{}
	for i, e := range entries {
		if isNil(e.aggregate()) {
			return errors.New("saga: Work.Aggregate is nil")
		}
		t := reflect.TypeOf(e.aggregate())
		if t.Kind() != reflect.Pointer || t.Elem().Size() == 0 {
			continue // only pointers to non-empty values can be compared for identity
		}
		if first, twice := seen[e.aggregate()]; twice {
			return fmt.Errorf("saga: one %v was added to the unit twice, as work %d and %d; make both changes in one Logic", t, first, i+1)
		}
		seen[e.aggregate()] = i + 1
	}
	return nil
}

func isNil(a any) bool {
	v := reflect.ValueOf(a)
	return !v.IsValid() || v.Kind() == reflect.Pointer && v.IsNil()
}

// preflight validates the requirements and events collected since it last ran, so that a saga that cannot commit fails
// before it makes another external call.
func (r *run) preflight(ctx context.Context) error {
	if len(r.queue) > maxSteps {
		return fmt.Errorf("saga: more than %d requirements in one saga; put several items into one requirement", maxSteps)
	}
	for _, q := range r.queue[r.checkedRequirements:] {
		act, request, err := r.encode(q)
		if err != nil {
			return err
		}
		if _, _, err := act.decode(request, nil); err != nil {
			return fmt.Errorf("saga: action %q could not be compensated, because the JSON of %T cannot be read back: %w", act.code, q.value, err)
		}
	}
	r.checkedRequirements = len(r.queue)
	if r.checkedEvents == len(r.events) {
		return nil
	}
	if err := checkRepeats(r.events); err != nil {
		return err
	}
	for i := r.checkedEvents; i < len(r.events); i++ {
		if err := r.x.checkEvent(ctx, r.events[i]); err != nil {
			return fmt.Errorf("saga: event %d of %d: %w", i+1, len(r.events), err)
		}
	}
	r.checkedEvents = len(r.events)
	return nil
}

// checkRepeats rejects events whose ids or idempotency keys would conflict with each other in the outbox.
func checkRepeats(events []mesh.Event) error {
	type key struct {
		published bool // published events have their own idempotency keys
		key       string
	}
	ids, keys := map[string]bool{}, map[key]*mesh.Event{}
	for i := range events {
		e := &events[i]
		k := key{e.Consumer == AllSubscribers, e.IdempotencyKey}
		if e.ID != "" && ids[e.ID] {
			return fmt.Errorf("saga: event %d: %w", i+1, &mesh.FieldError{Field: "id", Reason: "is used by an earlier event; leave it empty"})
		}
		if other := keys[k]; e.IdempotencyKey != "" && other != nil && !actions.SameTarget(other, e) {
			return fmt.Errorf("saga: event %d: %w", i+1, &mesh.FieldError{Field: "idempotencyKey", Reason: "is used by an earlier event; give each event its own"})
		}
		ids[e.ID] = true
		keys[k] = e
	}
	return nil
}

// A sizeLimit is the NATS server's max_payload, as the outbox recorded it.
type sizeLimit struct {
	bytes  int
	readAt time.Time
}

const sizeLimitLifetime = time.Minute

var placeholderID = uuid.Max.String()

// checkEvent fills in the outbox's defaults on a copy of the event, then validates it and checks its size.
func (x *Executor) checkEvent(ctx context.Context, e mesh.Event) error {
	if e.ID == "" {
		e.ID = placeholderID
	}
	e.Trace(ctx)
	if e, published := asPublished(e); published {
		largest, err := subscribers.LargestCopy(&e)
		if err != nil {
			return err
		}
		return x.checkEvent(ctx, *largest)
	}
	if err := e.Validate(); err != nil {
		return err
	}
	if e.ContentType == "" {
		e.ContentType = mesh.DefaultContentType
	}
	// Reread the limit before rejecting an event: the limit may have been raised.
	if limit := x.sizeLimit.Load(); limit != nil && time.Since(limit.readAt) < sizeLimitLifetime && e.CheckSize(limit.bytes) == nil {
		return nil
	}
	limit := &sizeLimit{readAt: time.Now()}
	sql := x.cfg.Schema.SQL(`select max_payload from {{schema}}.meta`)
	var err error
	if x.cfg.Pool != nil {
		err = readcommitted.DB{Pool: x.cfg.Pool}.QueryRow(ctx, sql).Scan(&limit.bytes)
	} else {
		err = x.tx.InTx(ctx, func(tx pgx.Tx) error { return tx.QueryRow(ctx, sql).Scan(&limit.bytes) })
	}
	if err != nil {
		return fmt.Errorf("read the outbox's size limit: %w", explainSchema(err))
	}
	x.sizeLimit.Store(limit)
	return e.CheckSize(limit.bytes)
}

// checkDatabase verifies that the saga log and the business transactions use the same database, because the transaction
// must update the saga's row. It caches the first success.
func (x *Executor) checkDatabase(ctx context.Context) error {
	if x.store == nil || x.sameDatabase.Load() || x.cfg.Transactor == nil {
		return nil
	}
	var log, business struct {
		name    string
		started time.Time
	}
	err := x.store.db.QueryRow(ctx, identity.SelectNameAndStart).Scan(&log.name, &log.started)
	if err == nil {
		err = x.tx.InTx(ctx, func(tx pgx.Tx) error {
			return tx.QueryRow(ctx, identity.SelectNameAndStart).Scan(&business.name, &business.started)
		})
	}
	if err != nil {
		return fmt.Errorf("saga: compare the databases of the log and of transactions: %w", err)
	}
	if log.name != business.name || !log.started.Equal(business.started) {
		return fmt.Errorf("saga: the log (database %q) and the transactions (database %q) are in different databases or servers; connect both to the same", log.name, business.name)
	}
	x.sameDatabase.Store(true)
	return nil
}
