package sim

import (
	"context"
	"errors"
	"slices"
	"time"

	"jetmesh/admin/client"
	"jetmesh/outbox"
)

// waits has callers wait for events while the history goes on.
var waits = feature{
	name:       "waits",
	ops:        []op{{"await {mark} for={||report|mail} by={||admin}", 6, awaitEvent}},
	situations: []situation{{name: "awaited", lines: "slow-down {subscription} for=10s; {emit}; {emit}; {emit}; {emit}; {emit}; await {last}"}},
	next:       map[string]string{"burst": "await", "retrying": "await", "running": "await", "paused": "await", "lagging": "await", "unhandled": "await", "await": "reset skip replay"},
	safety:     checkWaits,
	finish:     checkWaitsAtRest,
}

// An answer is the end of a wait.
type answer struct {
	event      *event
	subscriber string
	at         time.Time
	result     outbox.WaitResult
	unknown    bool
}

type answers []answer // guarded by the journal

func awaitEvent(w *world, l line) bool {
	e := w.event(l.target())
	if e == nil || e.void != "" || e.id == "" {
		return false
	}
	a := answer{event: e}
	if e.consumer == "" {
		a.subscriber = l.arg("for")
	}
	api := w.admin(e.outbox)
	go func() {
		var err error
		if l.arg("by") == "admin" {
			a.result, err = waitByAdmin(api, e.id, a.subscriber)
		} else {
			a.result, err = outbox.New(e.outbox.pool).Wait(within(40*time.Second), e.id, a.subscriber)
		}
		missing, _ := errors.AsType[*client.Error](err)
		a.at = time.Now()
		a.unknown = errors.Is(err, outbox.ErrNotFound) || missing != nil && missing.Code == client.CodeNotFound
		w.journal.add(func(*journal) { *stateOf[answers](w) = append(*stateOf[answers](w), a) })
	}()
	return true
}

func waitByAdmin(api *client.Client, id, subscriber string) (outbox.WaitResult, error) {
	got, err := api.WaitForEvent(call(), id, client.WaitForEventParams{Subscriber: subscriber})
	r := outbox.WaitResult{State: outbox.WaitState(got.State)}
	for _, c := range got.Consumers {
		r.Consumers = append(r.Consumers, outbox.ConsumerResult{Consumer: c.Consumer, State: outbox.WaitState(c.State)})
	}
	return r, err
}

// checkWaits: a wait ends only with what has happened by then.
func checkWaits(w *world, f *facts) {
	var all answers
	w.journal.add(func(*journal) { all = slices.Clone(*stateOf[answers](w)) })
	for _, a := range all {
		e := a.event
		excused := slices.ContainsFunc(w.readers, func(r *reader) bool { return r.excused[e.Mark] != "" || len(w.twins(r, e)) > 0 })
		if e.void != "" || !w.checks("wait", excused, e.Mark, a.at) {
			continue
		}
		if kept := min(w.settings.duration("retention"), w.shortestTopicRetention()); a.unknown && a.at.Sub(e.entered()) < kept-w.settings.duration("skew").Abs() {
			w.fail("wait", "unknown", "%s is unknown at %s, before it can have been purged", e.Mark, w.clock(a.at))
		}
		for _, c := range a.result.Consumers {
			runs := filter(f.runsOf(w.handlerOf(c.Consumer), e.Mark), func(r run) bool { return !r.began.After(a.at) })
			succeeded := slices.ContainsFunc(runs, func(r run) bool { return r.succeeded && !r.ended.After(a.at) })
			if w.reader(c.Consumer) != nil && c.State == outbox.Handled && !succeeded && (c.Consumer != "report" || !w.history.has("rebuild")) {
				w.fail("wait", c.Consumer, "%s is called handled at %s, before its handler has succeeded", e.Mark, w.clock(a.at))
			}
			if c.State == outbox.Exhausted && w.timesMarked(e.Mark) == 0 && !slices.ContainsFunc(runs, func(r run) bool {
				return !r.succeeded || !r.spoiled.IsZero() || w.hit(r.began, a.at, r.process)
			}) {
				w.fail("wait", c.Consumer, "%s is called exhausted at %s, but nothing has failed", e.Mark, w.clock(a.at))
			}
		}
		missed := func(r *reader) bool {
			return r.source == "" && w.duty(f, r, e) == shall && (a.subscriber == "" || a.subscriber == r.name) && w.subscribedAllAlong(r, e) &&
				!slices.ContainsFunc(a.result.Consumers, func(c outbox.ConsumerResult) bool { return c.Consumer == r.name })
		}
		if i := slices.IndexFunc(w.readers, missed); i >= 0 && a.result.State != "" && a.result.State != outbox.Waiting {
			w.fail("wait", w.readers[i].name, "the wait for %s has ended as %s without it", e.Mark, a.result.State)
		}
	}
}

// subscribedAllAlong reports whether the reader was certainly one of the event's recipients when that was written.
func (w *world) subscribedAllAlong(r *reader, e *event) bool {
	return e.consumer == r.name || r.name == "report" && !w.delayed(w.began.Add(startup), e.entered().Add(patience), "handler", "relay-"+e.outbox.name) && !w.wipedSince(w.began) &&
		!slices.ContainsFunc([]string{"subscribe", "unsubscribe", "add-type", "rebuild", "reset"}, w.history.has)
}

// checkWaitsAtRest: once all work is done, no wait lasts.
func checkWaitsAtRest(w *world) {
	events := filter(w.events, func(e *event) bool { return e.void == "" && e.id != "" && time.Since(e.entered()) > time.Minute })
	results := make(chan *event, len(events))
	for _, e := range events {
		go func() {
			if _, err := outbox.New(e.outbox.pool).Wait(within(10*time.Second), e.id, ""); !errors.Is(err, context.DeadlineExceeded) {
				e = nil
			}
			results <- e
		}()
	}
	for range events {
		if e := <-results; e != nil {
			w.fail("wait", "endless", "all work is done, but the wait for %s goes on", e.Mark)
		}
	}
}
