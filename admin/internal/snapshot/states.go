package snapshot

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/google/uuid"

	"jetmesh/admin/client"
	"jetmesh/internal/diagnose/subhealth"
	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/eventstate"
	"jetmesh/internal/natsx/roster"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/outbox/published"
)

// withoutCopy names the count of published events that have no copy yet.
const withoutCopy = "withoutCopy"

// openStates are the states that a snapshot counts. The others need scans of large tables.
var openStates = []string{eventstate.Waiting, eventstate.Running, eventstate.Retrying, eventstate.Exhausted, eventstate.Skipped}

// rowStates counts this outbox's events by state.
type rowStates struct {
	byConsumer map[string][]outbox.StateCount
	capped     map[string][]string // as in [outbox.StateCounts], and also for withoutCopy
	uncopied   map[string]int      // by consumer
	running    []outbox.Row        // up to a page of them, and the skipped events whose handlers still run
}

func newRowStates(counts outbox.StateCounts, uncopied published.Uncopied) *rowStates {
	r := &rowStates{byConsumer: map[string][]outbox.StateCount{}, capped: map[string][]string{withoutCopy: uncopied.Capped}, uncopied: uncopied.ByConsumer}
	maps.Copy(r.capped, counts.Capped)
	for _, c := range counts.Counts {
		r.byConsumer[c.Consumer] = append(r.byConsumer[c.Consumer], c)
	}
	return r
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
	var counts outbox.StateCounts
	var uncopied published.Uncopied
	var running outbox.Page
	q := outbox.Query{States: openStates, Running: snap.RunningIDs()}
	if snap.unsettled || len(snap.Failures) > 0 {
		if counts, err = c.deps.Schema.CountStates(ctx, c.deps.DB, q); err != nil {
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
		if running, err = c.deps.Schema.Find(ctx, c.deps.DB, q, outbox.MaxLimit, ""); err != nil {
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
func (c *Cache) readSkippedRuns(ctx context.Context, ids []string, listed []outbox.Row) (skipped []outbox.Row, err error) {
	ids = slices.DeleteFunc(slices.Clone(ids), func(id string) bool {
		return uuid.Validate(id) != nil || slices.ContainsFunc(listed, func(r outbox.Row) bool { return r.ID == id })
	})
	for _, id := range ids[:min(len(ids), maxListedRuns)] {
		row, _, err := c.deps.Schema.Get(ctx, c.deps.DB, id)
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
func (s *Snapshot) runningRows() []outbox.Row {
	if s.rows == nil {
		return nil
	}
	return s.rows.running
}

// RunningIDs returns the events on which an owner's handler runs.
func (s *Snapshot) RunningIDs() (ids []string) {
	for _, run := range s.Runs {
		if !run.Tap {
			ids = append(ids, run.EventID)
		}
	}
	return ids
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
func (s *Snapshot) EventCounts(counts outbox.StateCounts, uncopied published.Uncopied) *client.EventCounts {
	return s.totalOf(newRowStates(counts, uncopied))
}

// States returns the counts of this outbox, or nil if they are unknown.
func (s *Snapshot) States() *client.EventCounts { return s.totalOf(s.rows) }

func (s *Snapshot) totalOf(r *rowStates) *client.EventCounts {
	if r == nil {
		return nil
	}
	consumers := slices.AppendSeq(slices.Collect(maps.Keys(r.byConsumer)), maps.Keys(r.uncopied))
	for _, capped := range r.capped {
		consumers = append(consumers, capped...)
	}
	slices.Sort(consumers)
	return s.sumOf(r, slices.Compact(consumers))
}

func (s *Snapshot) sumOf(r *rowStates, consumers []string) *client.EventCounts {
	if r == nil {
		return nil
	}
	sum := &client.EventCounts{Listed: true}
	byState := map[string]*int{
		eventstate.Scheduled: &sum.Scheduled, eventstate.Waiting: &sum.Waiting, eventstate.Running: &sum.Running, eventstate.Retrying: &sum.Retrying,
		eventstate.Exhausted: &sum.Exhausted, eventstate.Skipped: &sum.Skipped, eventstate.Handled: &sum.Handled,
	}
	for _, consumer := range consumers {
		for _, c := range r.byConsumer[consumer] {
			*byState[c.State] += c.Events
		}
		sum.WithoutCopy += r.uncopied[consumer]
	}
	for state, capped := range r.capped {
		if slices.ContainsFunc(capped, func(consumer string) bool { return consumer == "" || slices.Contains(consumers, consumer) }) {
			markAtLeast(sum, state)
		}
	}
	s.markUnreportedRuns(sum)
	return sum
}

func (s *Snapshot) markUnreportedRuns(c *client.EventCounts) {
	if c.Running > 0 && slices.ContainsFunc(s.Processes, func(p roster.Process) bool { return len(p.Running) >= roster.MaxRuns }) {
		markAtLeast(c, eventstate.Running)
	}
}

func markAtLeast(c *client.EventCounts, names ...string) {
	c.AtLeast = slices.Concat(c.AtLeast, names)
	slices.Sort(c.AtLeast)
	c.AtLeast = slices.Compact(c.AtLeast)
}

// AddStates adds counts to a sum. nil stands for counts that are unknown, which leave the sum too low.
func AddStates(sum, c *client.EventCounts) {
	if c == nil {
		markAtLeast(sum, slices.Concat(eventstate.All, []string{withoutCopy})...)
		return
	}
	sum.Scheduled += c.Scheduled
	sum.Waiting += c.Waiting
	sum.Running += c.Running
	sum.Retrying += c.Retrying
	sum.Exhausted += c.Exhausted
	sum.Skipped += c.Skipped
	sum.Handled += c.Handled
	sum.WithoutCopy += c.WithoutCopy
	markAtLeast(sum, c.AtLeast...)
}

// States returns the counts of a subscription: an owner's from the rows of this outbox, and a tap's from its messages,
// which are in c. It returns nil if the subscription is removed, or its counts are unknown.
func (t *Tally) States(sub *mesh.SubscriptionState, c client.Counts) *client.EventCounts {
	switch {
	case !sub.Exists():
		return nil
	case sub.Kind == mesh.KindOwner:
		return t.snap.sumOf(t.snap.rows, sub.Consumers)
	}
	return t.statesOfTap(sub.Name, c)
}

// StatesInSnapshot is [Tally.States] for a durable of the snapshot.
func (t *Tally) StatesInSnapshot(sub *mesh.SubscriptionState) *client.EventCounts {
	if sub.Durable == nil {
		return nil
	}
	return t.States(sub, t.Counts(sub.Name, int(sub.Durable.Undelivered()), sub.Durable.AckPending))
}

func (t *Tally) statesOfTap(name string, c client.Counts) *client.EventCounts {
	states := &client.EventCounts{Waiting: c.Waiting, Retrying: c.Retrying, Exhausted: c.Exhausted, Skipped: c.Skipped}
	for _, run := range t.snap.Runs {
		if run.Subscription != name {
			continue
		}
		from := &states.Waiting
		if run.Attempt > 1 || run.PastTimeout {
			from = &states.Retrying
		}
		if *from > 0 { // otherwise the event was settled or exhausted since the report
			*from--
			states.Running++
		}
	}
	t.snap.markUnreportedRuns(states)
	return states
}

// TapStates sums up the counts of all taps and webhook queues.
func (t *Tally) TapStates() *client.EventCounts {
	backlogs := t.snap.Backlogs()
	for i := range t.snap.Subscriptions {
		if sub := &t.snap.Subscriptions[i]; sub.Kind == mesh.KindOwner {
			delete(backlogs, sub.Name)
		}
	}
	sum := &client.EventCounts{}
	for name, b := range backlogs {
		AddStates(sum, t.statesOfTap(name, t.Counts(name, b.Undelivered, b.Unacked)))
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

// maxListedRuns bounds the running handlers that a response lists for a subscription or a service.
const maxListedRuns = 20

// RunningHandlers lists the longest runs of some subscriptions.
func (t *Tally) RunningHandlers(subscriptions ...string) []client.RunningHandler {
	list := []client.RunningHandler{}
	for _, run := range t.snap.Runs {
		if len(list) < maxListedRuns && slices.Contains(subscriptions, run.Subscription) {
			list = append(list, handlerOf(run))
		}
	}
	return list
}

func handlerOf(run roster.Run) client.RunningHandler {
	return client.RunningHandler{
		EventId: run.EventID, EventType: run.EventType, Subscription: run.Subscription, Instance: run.Instance, Since: run.Since,
		Attempt: run.Attempt, PastTimeout: run.PastTimeout,
	}
}
