package operator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"golang.org/x/sync/errgroup"

	"jetmesh/internal/engine"
	"jetmesh/internal/outbox/store"
	"jetmesh/mesh"
)

// A Target is one event of a bulk operation.
type Target struct {
	ID string
	// Generation is the event's generation when it was selected. If a later decision has changed it, the target is
	// refused. [AnyGeneration] turns this check off.
	Generation int
}

// AnyGeneration in a [Target] matches every generation.
const AnyGeneration = -1

// Replayed is the result for one target of [Operator.ReplayMany] and [Operator.DecideMany].
type Replayed struct {
	ID           string
	Generation   int    // the event's generation afterwards; 0 if the target was refused
	Subscription string // the owner of the event's consumer; "" if it has none yet
	Before       bool   // an earlier call with the same [Action.ID] has already applied the operation
	// Err is nil if the operation was accepted. A refusal (see [Refused]) is final. After any other error it is unknown
	// whether the operation was applied; call again with the same target and Action.ID.
	Err error
}

// Refused reports whether an operation's error is final: the event does not exist, its state does not allow the
// operation, the input is invalid, or the database was replaced.
func Refused(err error) bool {
	state, field := (*StateError)(nil), (*mesh.FieldError)(nil)
	return errors.Is(err, store.ErrNotFound) || errors.Is(err, ErrReplaced) || errors.As(err, &state) || errors.As(err, &field)
}

// decideConcurrency bounds the batches that one call processes at once. Each batch mostly waits for NATS and Postgres.
const decideConcurrency = 4

// ReplayMany replays failed and skipped events with the guarantees of [Operator.Replay], but much faster than single
// calls. The result has one entry per target, in the same order. If an id appears twice, the later target is refused.
// If two calls run concurrently, each event is replayed by only one of them.
//
// With an [Action.ID] and targets that name generations, a call is safe to repeat after an error or a crash: earlier
// replays are reported again but not repeated.
func (o Operator) ReplayMany(ctx context.Context, targets []Target, a Action) []Replayed {
	return o.DecideMany(ctx, OpReplay, targets, a)
}

// DecideMany is [Operator.ReplayMany] for any operation: [OpReplay], [OpSkip], [OpFail] or [OpDispatch].
func (o Operator) DecideMany(ctx context.Context, op string, targets []Target, a Action) []Replayed {
	done, todo := prepareTargets(op, targets)
	var parts errgroup.Group
	parts.SetLimit(decideConcurrency)
	for part := range slices.Chunk(todo, store.MaxDecisionBatch) {
		parts.Go(func() error {
			o.decidePart(ctx, part, a)
			return nil
		})
	}
	parts.Wait()
	return done
}

// prepareTargets makes a result for each target, refuses invalid and repeated ids, and returns the others as work.
func prepareTargets(op string, targets []Target) (done []Replayed, todo []*targetState) {
	done = make([]Replayed, len(targets))
	seen := make(map[string]bool, len(targets))
	for i, t := range targets {
		done[i] = Replayed{ID: t.ID, Err: store.CheckUUID("id", t.ID)}
		if seen[t.ID] {
			done[i].Err = &mesh.FieldError{Field: "id", Reason: fmt.Sprintf("names event %s twice", t.ID)}
		} else if done[i].Err == nil {
			seen[t.ID] = true
			todo = append(todo, &targetState{Replayed: &done[i], op: op, wantGeneration: t.Generation})
		}
	}
	return done, todo
}

func (o Operator) decidePart(ctx context.Context, todo []*targetState, a Action) {
	for try := 0; try < 10 && len(todo) > 0; try++ {
		todo = o.tryMany(ctx, todo, a)
	}
	for _, r := range todo {
		r.Err = fmt.Errorf("outbox: %s event %s: %w", r.op, r.ID, mesh.ErrConflict)
	}
}

func failAll(todo []*targetState, err error) {
	for _, r := range todo {
		r.Err = err
	}
}

// tryMany makes one attempt, and returns the targets that were changed concurrently.
func (o Operator) tryMany(ctx context.Context, todo []*targetState, a Action) (again []*targetState) {
	checked, err := o.lookUp(ctx, todo)
	if err != nil {
		failAll(todo, err)
		return nil
	}
	now := o.Mesh.Now()
	claims := map[string]error{}
	var owned, following []*targetState
	for _, r := range todo {
		r.Err = o.admit(ctx, r, a, claims)
		if r.Err != nil {
			continue
		}
		if r.Before {
			if r.record != nil && r.record.Generation > r.row.Generation {
				r.next = r.record
				following = append(following, r) // the earlier call stored the record but did not update the row
			}
			continue
		}
		r.row.Source = cmp.Or(r.source, r.row.Source)
		rec := *cmp.Or(r.record, firstRecord(&r.row.Event, r.owner, r.row.RetryCount, r.retries, now))
		rec.MaxRetries = r.retries
		r.next = nextRecord(r.op, rec, r.row.Generation, a, now)
		r.Generation = r.next.Generation
		r.Subscription = r.owner
		if r.owner == "" {
			following = append(following, r)
		} else {
			owned = append(owned, r)
		}
	}
	admitted := slices.Concat(owned, following)
	if err := errors.Join(checked.markSkippedCopies(ctx, admitted), checked.tellFlows(ctx, admitted)); err != nil {
		failAll(admitted, err)
		return nil
	}
	decided, again, opened := checked.decideOwned(ctx, owned)
	overtaken, all := checked.updateRows(ctx, append(following, decided...))
	for _, d := range opened {
		// If a decision stays open here, a relay applies and closes it later.
		if !all || engine.Of(o.Mesh).Ledger.CloseDecision(ctx, d) != nil {
			break
		}
	}
	return append(again, overtaken...)
}

var errNoOwner = errors.New("no subscription owns the consumer")
