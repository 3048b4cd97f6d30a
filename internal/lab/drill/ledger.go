//go:build unix

package drill

import (
	"context"
	"fmt"
	"slices"
	"time"

	"jetmesh/internal/lab/drill/workload"
)

// maxEarly is how long before its join a subscriber from now may start: the documented 5 s, and a second for clocks.
const maxEarly = 6 * time.Second

// A Publication is the business's own row about a published event.
type Publication struct {
	EventID, Type, Aggregate string
	N                        int64      // rises within the aggregate, in commit order
	NumberedAt               *time.Time // from the log; nil if the event is not numbered
}

// A LedgerEntry is one effect of a subscriber's handler.
type LedgerEntry struct {
	Subscriber workload.Subscriber
	EventID    string // of the published event
	Generation int
}

// SubscriberCounts shows what the ledger proves for one subscriber.
type SubscriberCounts struct {
	Joined
	Due      int // events that it had to get
	Handled  int // events in its ledger; a subscriber from now may get more than are due
	History  int // handled events that were committed before it subscribed
	Open     int // handled events whose transaction was open while it subscribed
	InOrder  int // handled events whose order was checked against an earlier one
	Replayed int // handled events that had been exhausted
	Redone   int // effects that a failover lost, and that were made again after later ones
}

func (c SubscriberCounts) String() string {
	s := fmt.Sprintf("%s: %d events of %d due, %d from history, %d from open transactions, %d checked for order",
		c.Subscriber, c.Handled, c.Due, c.History, c.Open, c.InOrder)
	if c.Subscriber.Is(workload.Holding) {
		s += fmt.Sprintf(", %d exhausted and replayed", c.Replayed)
	}
	if c.Redone > 0 {
		s += fmt.Sprintf(", %d redone late after a failover", c.Redone)
	}
	if c.During != "" {
		s += fmt.Sprintf("; joined in a %s", c.During)
	}
	return s
}

// collectTopics reads the publications and the ledger.
func (d *drill) collectTopics(ctx context.Context, e *Evidence) (err error) {
	e.Joined = d.joined
	if e.Publications, err = queryAll[Publication](ctx, d, `
		select event_id::text, p.event_type, aggregate, n, numbered_at
		from drill_publication p left join mesh.topic_event on id = event_id order by aggregate, n`); err != nil {
		return err
	}
	e.Ledger, err = queryAll[LedgerEntry](ctx, d, `select subscriber, event_id::text, generation from drill_ledger order by seq`)
	return err
}

// topicHistory is what the writers and handlers noted about topics.
type topicHistory struct {
	publications map[string]Publication
	open         map[string]period                     // by event: from Publish until just before the commit
	subscribed   map[workload.Subscriber]time.Duration // when a handler first saw the registration in NATS
	posted       map[string][]time.Duration            // by [workload.Subscriber.EntryID]: when its handlers succeeded
}

// checkLedger checks that each subscriber handled the published events from its start on, once and in order.
func (o *oracle) checkLedger() (counts []SubscriberCounts) {
	h := topicHistory{
		publications: map[string]Publication{}, open: map[string]period{},
		subscribed: map[workload.Subscriber]time.Duration{}, posted: map[string][]time.Duration{},
	}
	for _, p := range o.e.Publications {
		h.publications[p.EventID] = p
	}
	for _, entry := range o.e.Journal {
		id := entry.EventID
		switch _, there := h.publications[id]; entry.Kind {
		case workload.Publishing:
			h.open[id] = period{from: entry.At}
		case workload.Committing:
			h.open[id] = period{h.open[id].from, entry.At}
		case workload.Published:
			if !there {
				o.addFinding("kept", id, "was published by %s and is not there", entry.Process)
			}
		case workload.Posted:
			h.posted[id] = append(h.posted[id], entry.At)
		case workload.Subscribed:
			if at, known := h.subscribed[workload.Subscriber(id)]; !known || entry.At < at {
				h.subscribed[workload.Subscriber(id)] = entry.At
			}
		}
	}
	for _, j := range o.e.Joined {
		c := SubscriberCounts{Joined: j}
		if _, known := h.subscribed[j.Subscriber]; !known {
			o.addFinding("topic-lost", "", "%s never subscribed", j.Subscriber)
		}
		o.checkComplete(h, &c, o.checkEntries(h, &c))
		counts = append(counts, c)
	}
	return counts
}

// checkEntries checks the entries of one subscriber, and returns the events that it handled.
func (o *oracle) checkEntries(h topicHistory, c *SubscriberCounts) (handled map[string]bool) {
	s, handled := c.Subscriber, map[string]bool{}
	latest := map[string]Publication{} // by aggregate
	for _, entry := range o.e.Ledger {
		if entry.Subscriber != s {
			continue
		}
		p, committed := h.publications[entry.EventID]
		if !committed || !s.Takes(p.Type) {
			o.addFinding("phantom", entry.EventID, "reached %s, and was never published with one of its types", s)
			continue
		}
		if handled[p.EventID] {
			o.addFinding("topic-once", p.EventID, "had another effect at %s", s)
			continue
		}
		handled[p.EventID] = true
		if s.Is(workload.Now) && p.NumberedAt != nil && c.At.Sub(*p.NumberedAt) > maxEarly {
			o.addFinding("topic-start", p.EventID, "reached %s, which joined from now %s later", s, c.At.Sub(*p.NumberedAt))
		}
		before, follows := latest[p.Aggregate]
		if follows {
			c.InOrder++
		}
		switch {
		case before.N < p.N:
			latest[p.Aggregate] = p
		case o.lostInFailover(h.posted[s.EntryID(p.EventID)], h.posted[s.EntryID(before.EventID)]):
			c.Redone++
		default:
			o.addFinding("topic-order", p.EventID, "(number %d of %s) had its effect at %s after number %d", p.N, p.Aggregate, s, before.N)
		}
		switch open, at := h.open[p.EventID], h.subscribed[s]; {
		case open.to < at:
			c.History++
		case open.from < at:
			c.Open++
		}
		if entry.Generation > 0 && s.NeedsReplay(workload.Posting{N: int(p.N)}) {
			c.Replayed++
		}
	}
	c.Handled = len(handled)
	return handled
}

// lostInFailover reports whether an event was first handled before its follower, but had to be handled again because a
// failover lost the effect. The subscriber's own database lost a commit, which the mesh learns only afterwards.
func (o *oracle) lostInFailover(posted, follower []time.Duration) bool {
	if len(posted) < 2 || len(follower) == 0 || slices.Min(posted) > slices.Min(follower) {
		return false
	}
	return slices.ContainsFunc(o.e.Faults, func(f injectedFault) bool {
		return f.Kind == Failover && slices.ContainsFunc(posted, func(at time.Duration) bool { return f.overlaps(period{at, at}) })
	})
}

// checkComplete checks that a subscriber lacks no event. A subscriber from now is due the events that committed after
// it subscribed, and every event of an aggregate after the first one that it got.
func (o *oracle) checkComplete(h topicHistory, c *SubscriberCounts, handled map[string]bool) {
	s, begun := c.Subscriber, map[string]bool{} // by aggregate
	for _, p := range o.e.Publications {
		if s.Takes(p.Type) && (!s.Is(workload.Now) || begun[p.Aggregate] || h.open[p.EventID].to > h.subscribed[s]) {
			c.Due++
			if !handled[p.EventID] {
				o.addFinding("topic-lost", p.EventID, "(number %d of %s) had no effect at %s", p.N, p.Aggregate, s)
			}
		}
		begun[p.Aggregate] = begun[p.Aggregate] || handled[p.EventID]
	}
}
