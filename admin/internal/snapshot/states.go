package snapshot

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/google/uuid"

	"jetmesh/admin/client"
	"jetmesh/internal/diagnose/subhealth"
	"jetmesh/internal/diagnose/subview"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/eventstate"
	"jetmesh/internal/operator"
	"jetmesh/internal/operator/published"
	"jetmesh/internal/outbox/store"
	"jetmesh/outbox"
)

// rowStates has this outbox's events by state.
type rowStates struct {
	subview.RowCounts
	running []store.Row // up to a page of them, and the skipped events whose handlers still run
}

func newRowStates(counts operator.StateCounts, uncopied published.Uncopied) *rowStates {
	return &rowStates{RowCounts: subview.NewRowCounts(counts, uncopied)}
}

// restPerCount is the pause after a count, as a multiple of its duration. A count of a large backlog reads 100,000 wide rows
// or more, in a database that is behind already.
const restPerCount = 5

// recount replaces the counts, unless the last count was too recent for its cost. A failure leaves them unknown, because
// nothing would show that they are old.
func (s *Snapshot) recount(count func() (*rowStates, error)) (err error) {
	began := time.Now()
	if began.Before(s.recountAt) {
		return nil
	}
	s.rows, err = count()
	s.recountAt = time.Now().Add(restPerCount * time.Since(began))
	return err
}

// readRowStates must run after both servers were read. It sends no statement while the outbox is at rest.
func (c *Cache) readRowStates(ctx context.Context, snap *Snapshot) (_ *rowStates, err error) {
	ctx, cancel := context.WithTimeout(ctx, QueryTimeout)
	defer cancel()
	var counts operator.StateCounts
	var uncopied published.Uncopied
	var running operator.Page
	q := subview.CountQuery(snap.Runs)
	if snap.unsettled || len(snap.Failures) > 0 {
		if counts, err = operator.Schema(c.deps.Schema).CountStates(ctx, c.deps.DB, q); err != nil {
			return nil, err
		}
	}
	registered := snap.Subscribers()
	if log := &snap.TopicLog; log.Unnumbered.Events+log.Uncopied.Events > 0 || snap.Relay.LeaseHolder == "" && len(registered) > 0 {
		if uncopied, err = (published.Log{DB: c.deps.DB, Schema: c.deps.Schema}).CountUncopied(ctx, q, registered); err != nil {
			return nil, err
		}
	}
	if len(q.Running) > 0 {
		q.States = []string{eventstate.Running}
		if running, err = operator.Schema(c.deps.Schema).Find(ctx, c.deps.DB, q, outbox.MaxLimit, ""); err != nil {
			return nil, err
		}
	}
	skipped, err := c.readSkippedRuns(ctx, q.Running, running.Items)
	if err != nil {
		return nil, err
	}
	r := newRowStates(counts, uncopied)
	r.running = slices.Concat(running.Items, skipped)
	return r, nil
}

// readSkippedRuns returns the skipped events among the longest runs. listed are known to be running.
func (c *Cache) readSkippedRuns(ctx context.Context, ids []string, listed []store.Row) (skipped []store.Row, err error) {
	ids = slices.DeleteFunc(slices.Clone(ids), func(id string) bool {
		return uuid.Validate(id) != nil || slices.ContainsFunc(listed, func(r store.Row) bool { return r.ID == id })
	})
	for _, id := range ids[:min(len(ids), subview.MaxListedRuns)] {
		row, _, err := operator.Schema(c.deps.Schema).Get(ctx, c.deps.DB, id)
		if err != nil && !errors.Is(err, outbox.ErrNotFound) { // the event may be another outbox's
			return nil, err
		}
		if row.Status == outbox.StatusSkipped {
			row.Payload = nil
			skipped = append(skipped, row)
		}
	}
	return skipped, nil
}

// runningRows returns the rows of this outbox on which a handler runs, as far as they are known.
func (s *Snapshot) runningRows() []store.Row {
	if s.rows == nil {
		return nil
	}
	return s.rows.running
}

// Subscribers returns the subscriptions to topics, as NATS had them up to [topicsInterval] ago.
func (s *Snapshot) Subscribers() []published.Subscriber {
	if s.Topics.Mesh == nil {
		return nil
	}
	return ActiveTopics(s.Topics.Mesh.Subscribers)
}

// ActiveTopics lists each subscriber's topics, except the removed ones.
func ActiveTopics(all []subscribers.Subscriber) (list []published.Subscriber) {
	for _, s := range all {
		for _, eventType := range s.Active() {
			list = append(list, published.Subscriber{Consumer: s.Consumer, Type: eventType, Start: s.Topics[eventType].Start})
		}
	}
	return list
}

// EventCounts sums up the counts of all consumers.
func (s *Snapshot) EventCounts(counts operator.StateCounts, uncopied published.Uncopied) *client.EventCounts {
	return s.totalOf(newRowStates(counts, uncopied))
}

// States returns the counts of this outbox, or nil if they are unknown.
func (s *Snapshot) States() *client.EventCounts { return s.totalOf(s.rows) }

// StatesOf is [Snapshot.States] for some consumers.
func (s *Snapshot) StatesOf(consumers []string) *client.EventCounts {
	return s.sumOf(s.rows, consumers)
}

func (s *Snapshot) totalOf(r *rowStates) *client.EventCounts {
	if r == nil {
		return nil
	}
	return s.sumOf(r, r.Consumers())
}

func (s *Snapshot) sumOf(r *rowStates, consumers []string) *client.EventCounts {
	if r == nil {
		return nil
	}
	return r.States(consumers, s.Processes)
}

// States returns the counts of a subscription: an owner's from the rows of this outbox, and a queue's from its messages,
// which are in c. It returns nil if the subscription is removed, or its counts are unknown.
func (t *Tally) States(sub *meshtype.SubscriptionState, c client.Counts) *client.EventCounts {
	switch {
	case !sub.Exists():
		return nil
	case sub.Kind == meshtype.KindOwner:
		return t.snap.sumOf(t.snap.rows, sub.Consumers)
	}
	return t.statesOfQueue(sub.Name, c)
}

// StatesInSnapshot is [Tally.States] for a durable of the snapshot.
func (t *Tally) StatesInSnapshot(sub *meshtype.SubscriptionState) *client.EventCounts {
	if sub.Durable == nil {
		return nil
	}
	return t.States(sub, t.Counts(sub.Name, int(sub.Durable.Undelivered()), sub.Durable.AckPending))
}

func (t *Tally) statesOfQueue(name string, c client.Counts) *client.EventCounts {
	return subview.StatesInNATS(name, c, t.snap.Runs, t.snap.Processes)
}

// QueueStates sums up the counts of all webhook queues.
func (t *Tally) QueueStates() *client.EventCounts {
	backlogs := t.snap.Backlogs()
	for i := range t.snap.Subscriptions {
		if sub := &t.snap.Subscriptions[i]; sub.Kind == meshtype.KindOwner {
			delete(backlogs, sub.Name)
		}
	}
	sum := &client.EventCounts{Incomplete: t.partial}
	for name, b := range backlogs {
		subview.AddStates(sum, t.statesOfQueue(name, t.Counts(name, b.Undelivered, b.Unacked)))
	}
	return sum
}

// StoppedServices is [subhealth.StoppedServices] with the waiting events as lists count them. NATS lacks those that wait
// in Postgres, and still has the messages of skipped ones. But only NATS knows the events of other outboxes.
func (t *Tally) StoppedServices(health map[string]subhealth.Health, otherOutboxes bool) []subhealth.StoppedService {
	stopped := subhealth.StoppedServices(health)
	for i := range stopped {
		s, waiting := &stopped[i], 0
		for j := range t.snap.Subscriptions {
			sub := &t.snap.Subscriptions[j]
			if _, found := slices.BinarySearch(s.Subscriptions, sub.Name); !found {
				continue
			}
			if c := t.StatesInSnapshot(sub); c != nil {
				waiting += c.Waiting + c.WithoutCopy
			}
		}
		if otherOutboxes || t.snap.rows == nil {
			waiting = max(waiting, s.Waiting)
		}
		s.Waiting = waiting
	}
	return stopped
}

// RunningHandlers lists the longest runs of some subscriptions.
func (t *Tally) RunningHandlers(subscriptions ...string) []client.RunningHandler {
	return subview.RunningHandlers(t.snap.Runs, subscriptions...)
}
