package outbox

import (
	"context"
	"errors"
	"fmt"

	"jetmesh/internal/outbox/progress"
	"jetmesh/internal/outbox/store"
	"jetmesh/internal/pg/anydriver"
	"jetmesh/mesh"
)

// A WaitState is what has become of an event.
type WaitState string

// The states that [Client.Wait] returns. If an event's subscribers differ, it is in the first of these that one is in.
const (
	Waiting      WaitState = progress.Waiting      // none of the others yet
	Exhausted    WaitState = progress.Exhausted    // it has used its attempts, and waits for an operator
	Skipped      WaitState = progress.Skipped      // by an operator, an erasure or a rebuild, or as a duplicate of another outbox's event
	Handled      WaitState = progress.Handled      // the handler has succeeded, or an operator has marked the event so
	TapsOnly     WaitState = progress.TapsOnly     // its consumer has taps but no owner, so nobody reports a result
	NoSubscriber WaitState = progress.NoSubscriber // it was published, and nobody gets it
)

// A WaitResult is the answer of [Client.Wait].
type WaitResult struct {
	State     WaitState
	Consumers []ConsumerResult // the written event's consumer, or the subscribers that were waited for
}

// A ConsumerResult is what has become of an event at one consumer.
type ConsumerResult struct {
	Consumer string
	State    WaitState
	// EventID is the id under which operators replay or skip the event: its own, or that of the subscriber's copy. It is
	// empty while there is no copy.
	EventID                 string
	ErrorCode, ErrorMessage string // of the last attempt, if it failed
}

// Wait waits until an event is handled, exhausted or skipped. Call it after the commit, with the id that [Client.Write]
// or [Client.Publish] has returned. Check the result's State: only a wait that has failed returns an error.
//
// For a published event, name a subscriber. With "", Wait waits for all that had subscribed when the event entered the
// log. It takes two seconds to be sure that there is none. A scheduled or debounced event is waited for too.
//
// If ctx ends first, Wait returns its error, and what it saw last. An id that is unknown, cancelled or purged gives
// [ErrNotFound]. Wait continues through outages of Postgres.
//
// Wait needs no NATS, and holds no connection. All waiters of one pool share one query, which runs every 5 to 250 ms.
// Under load, the outbox learns a result up to 100 ms after the handler's commit.
func (c Client[Tx]) Wait(ctx context.Context, id, subscriber string) (WaitResult, error) {
	if err := errors.Join(c.schema.Check(), store.CheckUUID("id", id)); err != nil {
		return WaitResult{}, err
	}
	if c.begin == nil || c.turn != nil {
		return WaitResult{}, fmt.Errorf("outbox: %w", &mesh.FieldError{Field: "db", Reason: "of the client must be a pool for Wait"})
	}
	e, ended, err := progress.Wait(ctx, c.waitKey(), c.lookUp, id, subscriber)
	state, consumers := e.Of(subscriber)
	r := WaitResult{State: WaitState(state)}
	for _, at := range consumers {
		if at.State != progress.Purged {
			r.Consumers = append(r.Consumers, ConsumerResult{at.Name, WaitState(at.State), at.RowID, at.ErrorCode, at.ErrorMessage})
		}
	}
	switch {
	case !ended:
		r.State = Waiting
		return r, fmt.Errorf("outbox: wait for event %s: %w", id, errors.Join(ctx.Err(), err))
	case err != nil:
		return WaitResult{}, fmt.Errorf("outbox: wait for event %s: %w", id, store.Schema(c.schema).ExplainMissing(err))
	case state == progress.Purged:
		return WaitResult{}, fmt.Errorf("%w: %s is not committed, or was cancelled or purged", ErrNotFound, id)
	case state == progress.NoSubscriber && !e.Published:
		return WaitResult{}, fmt.Errorf("outbox: %w", &mesh.FieldError{Field: "subscriber",
			Reason: fmt.Sprintf("must be empty: event %s was written for %s", id, e.Consumers[0].Name)})
	}
	return r, nil
}

// waitKey is equal for all clients of one pool and schema.
func (c Client[Tx]) waitKey() any { return [2]any{c.database(), c.schema} }

func (c Client[Tx]) lookUp(ctx context.Context, ids []string) (events map[string]progress.Event, err error) {
	err = c.inbox().Transact(ctx, func(_ Tx, conn anydriver.Conn) (err error) {
		if _, err = conn.Exec(ctx, progress.UseIndexes); err == nil {
			events, err = progress.Read(ctx, conn, store.Schema(c.schema), ids)
		}
		return err
	})
	return events, err
}
