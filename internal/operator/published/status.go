package published

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/operator"
	"jetmesh/internal/outbox/line"
	"jetmesh/internal/outbox/store"
	"jetmesh/internal/outbox/topiclog"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// A State says how far a published event has come at one subscriber. The values appear in the admin API.
type State string

// The states of a subscriber that has a copy.
const (
	Pending   State = "pending"
	InFlight  State = "in flight"
	Handled   State = "handled"
	Retrying  State = "retrying"
	Exhausted State = "exhausted"
	Held      State = "held" // the copy waits behind an exhausted event of its aggregate
	Skipped   State = "skipped"
	TapsOnly  State = "taps only" // the consumer has taps, but no owner
)

// The states of a subscriber that has no copy.
const (
	NotCopied   State = "not copied"   // the relay has yet to make the copy
	BeforeStart State = "before start" // the subscriber starts after the event
	Purged      State = "purged"       // the copy was handled or skipped, and its retention has ended
	Erased      State = "erased"       // an erased event is never copied
)

// statesByUrgency orders the states, those that need attention first.
var statesByUrgency = []State{Exhausted, Held, Retrying, NotCopied, Pending, InFlight, TapsOnly, Skipped, Handled, Purged, Erased, BeforeStart}

// A Status is the state of a published event at one subscriber, in the subscriber's current run.
type Status struct {
	Consumer string
	State    State
	Removed  bool // an operator has removed the subscriber

	// The other fields describe the copy, or the edited copy that has replaced it. They are zero if there is none.
	CopyID       string // id of the subscriber's copy, for outbox.Get
	CopySeq      int64  // its Seq
	CopyStatus   string // its Status
	HeldBy       string // see outbox.Row
	RetryCount   int
	NextRetryAt  time.Time
	ErrorCode    string
	ErrorMessage string // the first 500 characters of the last error
	UpdatedAt    time.Time
}

// A Count is the number of subscribers in one state.
type Count struct {
	State State
	Count int
}

// Counts counts the event's subscribers by state, in the order of Subscribers.
func (e *Event) Counts() (counts []Count) {
	for i := range e.Subscribers {
		if state := e.Subscribers[i].State; i == 0 || state != counts[len(counts)-1].State {
			counts = append(counts, Count{State: state})
		}
		counts[len(counts)-1].Count++
	}
	return counts
}

var selectStatuses = `
select e.id::text, s.consumer, s.removed, coalesce(e.numbered_at < s.start_at, false), coalesce(` + topiclog.IsPassed + `, false),
	coalesce(o.id::text, ''),
	coalesce(o.seq, 0), coalesce(o.status, ''), (o.status = 'pending' and o.tracked_status = 'held') is true,
	coalesce(o.unowned, false), coalesce(o.retry_count, 0), o.next_retry_at,
	coalesce(o.error_code, ''), coalesce(left(o.error_message, 500), ''), o.updated_at, coalesce(o.duplicate_of, '')
from {{schema}}.topic_event e join {{schema}}.topic_subscriber s using (event_type) left join ` + topiclog.CopyOf + ` o on true
where e.id = any($1::uuid[]) and (not s.removed or o.id is not null)`

// addStatuses sets the events' Subscribers.
func (r reader) addStatuses(ctx context.Context, events []Event) error {
	if len(events) == 0 {
		return nil
	}
	byID, ids := map[string]*Event{}, make([]string, len(events))
	for i := range events {
		byID[events[i].ID] = &events[i]
		ids[i] = events[i].ID
	}
	rows, err := r.tx.Query(ctx, r.SQL(selectStatuses), store.UUIDs(ids))
	if err != nil {
		return err
	}
	var (
		s                                  Status
		id, duplicateOf                    string
		beforeStart, passed, held, unowned bool
		nextRetryAt, updatedAt             *time.Time
	)
	edited := map[string]string{} // the ids of edited copies, by their originals
	dest := []any{&id, &s.Consumer, &s.Removed, &beforeStart, &passed, &s.CopyID, &s.CopySeq, &s.CopyStatus, &held, &unowned, &s.RetryCount, &nextRetryAt,
		&s.ErrorCode, &s.ErrorMessage, &updatedAt, &duplicateOf}
	_, err = pgx.ForEachRow(rows, dest, func() error {
		e := byID[id]
		s.NextRetryAt = orZero(nextRetryAt)
		s.UpdatedAt = orZero(updatedAt)
		switch {
		case held:
			s.State = Held
		case s.CopyID != "":
			s.State = stateOfCopy(s.CopyStatus, nextRetryAt != nil, unowned)
		case beforeStart:
			s.State = BeforeStart
		case e.Erased():
			s.State = Erased
		case passed:
			s.State = Purged
		default:
			s.State = NotCopied
		}
		if by := (store.Row{Event: mesh.Event{ID: s.CopyID}, DuplicateOf: duplicateOf}).ReplacedBy(); by != "" {
			edited[s.CopyID] = by
		}
		e.Subscribers = append(e.Subscribers, s)
		return nil
	})
	if err != nil {
		return err
	}
	for i := range events {
		for j := range events[i].Subscribers {
			s := &events[i].Subscribers[j]
			if err := r.followEdits(ctx, s, edited[s.CopyID]); err != nil {
				return err
			}
		}
		slices.SortFunc(events[i].Subscribers, func(a, b Status) int {
			return cmp.Or(slices.Index(statesByUrgency, a.State)-slices.Index(statesByUrgency, b.State), cmp.Compare(a.Consumer, b.Consumer))
		})
	}
	return r.addHeads(ctx, events)
}

// followEdits lets a status describe the last of the edited copies that begin with id. id may be "".
func (r reader) followEdits(ctx context.Context, s *Status, id string) error {
	for id != "" {
		row, _, err := operator.Schema(r.Schema).Get(ctx, r.tx, id)
		if errors.Is(err, outbox.ErrNotFound) {
			return nil
		}
		if err != nil {
			return err
		}
		*s = Status{
			Consumer: s.Consumer, Removed: s.Removed, State: stateOfCopy(row.Status, row.NextRetryAt != nil, row.Unowned),
			CopyID: row.ID, CopySeq: row.Seq, CopyStatus: row.Status, RetryCount: row.RetryCount, NextRetryAt: orZero(row.NextRetryAt),
			ErrorCode: row.ErrorCode, ErrorMessage: fmt.Sprintf("%.500s", row.ErrorMessage), UpdatedAt: row.UpdatedAt,
		}
		if row.Held {
			s.State = Held
		}
		id = row.ReplacedBy()
	}
	return nil
}

// addHeads sets HeldBy.
func (r reader) addHeads(ctx context.Context, events []Event) error {
	held := map[int64]*Status{}
	for i := range events {
		for j := range events[i].Subscribers {
			if s := &events[i].Subscribers[j]; s.State == Held {
				held[s.CopySeq] = s
			}
		}
	}
	if len(held) == 0 {
		return nil
	}
	var seq int64
	var head string
	rows, _ := r.tx.Query(ctx, r.SQL(line.SelectHeads), slices.Collect(maps.Keys(held))) // ForEachRow returns the error
	_, err := pgx.ForEachRow(rows, []any{&seq, &head}, func() error {
		held[seq].HeldBy = head
		return nil
	})
	return err
}

func stateOfCopy(status string, retries, unowned bool) State {
	switch {
	case status == outbox.StatusFailed && retries:
		return Retrying
	case status == outbox.StatusFailed:
		return Exhausted
	case status == outbox.StatusDispatching:
		return InFlight
	case status == outbox.StatusDispatched && unowned:
		return TapsOnly
	case status == outbox.StatusDispatched:
		return Handled
	case status == outbox.StatusSkipped:
		return Skipped
	}
	return Pending
}

func orZero(t *time.Time) time.Time {
	if t == nil {
		return time.Time{}
	}
	return *t
}
