package endpoints

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"jetmesh/internal/natsx/streamread"
	"jetmesh/internal/webhooks/hookstream"
)

// A Query selects attempts. All fields that are set must match.
type Query struct {
	Endpoint          string               // an endpoint's id
	Among             func(id string) bool // a filter on endpoint ids
	Hide              func(*Attempt) bool  // leaves attempts out
	Succeeded, Failed bool                 // Failed searches the failure log, which reaches further back
	Status            int
	EventID, Type     string   // EventID may also be a batch id
	CopyIDs           []string // ids that match in place of EventID: those of a published event's copies
	From, To          time.Time
}

func (q *Query) matches(a *Attempt) bool {
	return (!q.Succeeded || a.Succeeded) && (!q.Failed || !a.Succeeded) && cmp.Or(q.Status, a.Status) == a.Status &&
		q.matchesEvent(a) && cmp.Or(q.Type, a.EventType) == a.EventType &&
		!a.StartedAt.Before(q.From) && (q.To.IsZero() || a.StartedAt.Before(q.To)) && (q.Hide == nil || !q.Hide(a))
}

func (q *Query) matchesEvent(a *Attempt) bool {
	return q.EventID == "" || q.EventID == a.BatchID() ||
		slices.ContainsFunc(a.EventIDs(), func(id string) bool { return id == q.EventID || slices.Contains(q.CopyIDs, id) })
}

// open returns an endpoint's part of the failure log, if failures is set. Otherwise it returns
// its part of the log of all attempts.
func (l Attempts) open(ctx context.Context, endpoint string, failures bool) (log streamread.Source, err error) {
	n := l.Mesh.Names
	log = streamread.Source{JS: l.Mesh.JetStream(), Stream: n.AttemptsStream(), Subject: n.AttemptSubject(endpoint)}
	if failures {
		log.Stream = hookstream.Of(n).Failures()
		log.Subject = hookstream.Of(n).FailureSubject(endpoint)
	}
	log.Opened, err = log.JS.Stream(ctx, log.Stream)
	return log, err
}

// A search across all endpoints reads backwards in windows of about searchWindow attempts. It starts no new window
// after searchTimeout.
const searchWindow, searchTimeout = 4000, 2 * time.Second

// Search returns up to limit matching attempts whose Seq is below before, newest first; 0 starts at the newest. Pass
// next as before to get the next page; next is 0 when the log is exhausted. A search across all endpoints may return a
// short or empty page even though more results follow.
func (l Attempts) Search(ctx context.Context, q Query, limit int, before uint64) (page []Attempt, next uint64, err error) {
	log, err := l.open(ctx, cmp.Or(q.Endpoint, "*"), q.Failed)
	if err != nil {
		return nil, 0, fmt.Errorf("webhook: open the delivery log: %w", err)
	}
	state := log.Opened.CachedInfo().State
	first, window := max(state.FirstSeq, 1), uint64(searchWindow/8)
	if before == 0 || before > state.LastSeq {
		before = state.LastSeq + 1
	}
	if q.Endpoint != "" {
		window = before
	}
	page = []Attempt{}
	for began := time.Now(); before > first; {
		if time.Since(began) > searchTimeout {
			return page, before, nil
		}
		from, seen := before-min(window, before-first), 0
		var found []Attempt
		err := log.Between(ctx, from, before, func(msg *streamread.Message) bool {
			seen++
			a := Attempt{Seq: msg.Seq, Endpoint: msg.Subject[strings.LastIndexByte(msg.Subject, '.')+1:]}
			if (q.Among == nil || q.Among(a.Endpoint)) && json.Unmarshal(msg.Data, &a) == nil && q.matches(&a) {
				found = append(found[max(len(found)-limit, 0):], a)
			}
			return true
		})
		if err != nil {
			return nil, 0, fmt.Errorf("webhook: search the delivery log: %w", err)
		}
		slices.Reverse(found)
		page = append(page, found...)
		if len(page) > limit {
			return page[:limit], page[limit].Seq + 1, nil
		}
		before = from
		if seen < searchWindow {
			window *= 2
		}
	}
	return page, 0, nil
}

// Stats summarises one endpoint's logged attempts, at most the latest 1000.
type Stats struct {
	Attempts, Succeeded int
	Since               time.Time // the start of the oldest attempt
	P50, P95, P99       time.Duration
}

// Stats computes an endpoint's statistics from its delivery log.
func (l Attempts) Stats(ctx context.Context, endpoint string) (Stats, error) {
	return l.StatsOf(ctx, Query{Endpoint: endpoint})
}

// StatsOf is like [Attempts.Stats], but counts only the attempts that match q.
func (l Attempts) StatsOf(ctx context.Context, q Query) (s Stats, err error) {
	list, _, err := l.Search(ctx, q, maxLogged, 0)
	if err != nil || len(list) == 0 {
		return s, err
	}
	s.Attempts = len(list)
	s.Since = list[len(list)-1].StartedAt
	for i := range list {
		if list[i].Succeeded {
			s.Succeeded++
		}
	}
	slices.SortFunc(list, func(a, b Attempt) int { return cmp.Compare(a.Duration, b.Duration) })
	percentile := func(p int) time.Duration { return list[(len(list)*p+99)/100-1].Duration }
	s.P50 = percentile(50)
	s.P95 = percentile(95)
	s.P99 = percentile(99)
	return s, nil
}
