package subhealth

import (
	"context"
	"maps"
	"slices"
	"time"

	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/webhooks/hookqueue"
	"jetmesh/mesh"
)

// Queues are the facts about the queues of webhook endpoints.
type Queues struct {
	ByName   map[string]Queue
	Unserved bool // no process delivers them
}

// A Queue is the state of one endpoint's queue.
type Queue struct {
	meshtype.Queue
	Waiting int // including the events that found it full
	Gaps    []hookqueue.Gap
	ages    ages
}

// OldestAt returns when the queue's oldest event began to wait, if that is known.
func (q Queue) OldestAt() time.Time { return q.ages.oldest }

// maxSteppedOver bounds the retrying events that [ReadQueues] reads to find the first others.
const maxSteppedOver = 500

// ReadQueues reads all queues, given the Failures and Endpoints in known. It reads up to 700 payloads.
func ReadQueues(ctx context.Context, m *mesh.Mesh, known *Facts) (q Queues, err error) {
	store := hookqueue.Of(m)
	all, err := store.List(ctx)
	q.ByName = make(map[string]Queue, len(all))
	for name, queue := range all {
		q.ByName[name] = Queue{Queue: queue}
	}
	if err != nil || len(all) == 0 {
		return q, err
	}
	if q.Unserved, err = QueuesUnserved(ctx, m); err != nil {
		return q, err
	}
	onPurpose := func(name string) bool { return known.subject(q.Subscription(name)).waitsOnPurpose() }
	backlogs, err := store.BacklogsWith(ctx, onPurpose)
	isLate := func(b hookqueue.Backlog) bool {
		return !b.Oldest.IsZero() && m.Now().Sub(b.Oldest) > behindAfter-time.Minute
	}
	anyLate := slices.ContainsFunc(backlogs, isLate)
	steps := 0
	for i, b := range backlogs {
		a := ages{oldest: b.Oldest.UTC(), unread: b.Oldest.IsZero() && anyLate && i >= hookqueue.MaxAgeLookups}
		// The events of a failing endpoint are all retrying, or about to.
		failing := slices.ContainsFunc(known.Endpoints[b.Queue], func(e Endpoint) bool { return !e.FailingSince.IsZero() })
		if retrying := known.Failures[b.Queue].Retrying; err == nil && isLate(b) && retrying > 0 && retrying < b.Events() && !failing && !onPurpose(b.Queue) {
			a.unread = steps+retrying > maxSteppedOver
			if !a.unread {
				steps += retrying
				a.backlog, err = store.StoredAt(ctx, b, retrying+1)
			}
		}
		q.ByName[b.Queue] = Queue{Queue: all[b.Queue], Waiting: b.Events(), Gaps: b.Gaps, ages: a}
	}
	return q, err
}

// QueuesUnserved reports whether no process delivers the queues.
func QueuesUnserved(ctx context.Context, m *mesh.Mesh) (bool, error) {
	runners, err := hookqueue.Of(m).Runners(ctx)
	return err == nil && len(runners) == 0, err
}

// Subscription returns a queue as a subscription.
func (q Queues) Subscription(name string) *meshtype.SubscriptionState {
	queue := q.ByName[name].Queue
	return &meshtype.SubscriptionState{Name: name, Kind: meshtype.KindQueue, Consumers: queue.Consumers, Queue: &queue}
}

// After returns subs followed by the queues.
func (q Queues) After(subs []meshtype.SubscriptionState) []meshtype.SubscriptionState {
	all := slices.Clip(subs)
	for _, name := range slices.Sorted(maps.Keys(q.ByName)) {
		all = append(all, *q.Subscription(name))
	}
	return all
}
