package progress

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/jackc/pgerrcode"

	"jetmesh/internal/outbox/store"
)

// The pause between two polls is a quarter of the youngest waiter's age, between minPause and maxPause. Slow polls
// lengthen it, up to maxRest, so that they take a tenth of one connection's time.
const (
	minPause    = 5 * time.Millisecond
	maxPause    = 250 * time.Millisecond
	maxRest     = 10 * time.Second
	pollTimeout = 10 * time.Second
)

// A Lookup is [Read] in a transaction of its own.
type Lookup func(ctx context.Context, ids []string) (map[string]Event, error)

// A poller looks up the events of all waiters on one outbox together. It runs while it has any.
type poller struct {
	waiters map[*waiter]bool
	joined  chan struct{}
	newest  time.Time
}

type waiter struct {
	id, consumer string
	done         chan struct{}
	event        Event
	err          error // of the latest poll
}

var (
	mu      sync.Mutex // guards the pollers and their waiters
	pollers = map[any]*poller{}
)

// Wait returns an event once it no longer waits for the consumer; see [Event.Of]. Callers with the same comparable key
// share their lookups. If ctx ends first, ended is false, and err is the failure of the latest lookup, if any.
func Wait(ctx context.Context, key any, look Lookup, id, consumer string) (e Event, ended bool, err error) {
	w := &waiter{id: id, consumer: consumer, done: make(chan struct{})}
	mu.Lock()
	p := pollers[key]
	if p == nil {
		p = &poller{waiters: map[*waiter]bool{}, joined: make(chan struct{}, 1)}
		pollers[key] = p
		go p.run(key, look)
	}
	p.waiters[w] = true
	p.newest = time.Now()
	mu.Unlock()
	p.wake()

	select {
	case <-w.done:
		return w.event, true, w.err
	case <-ctx.Done():
	}
	mu.Lock()
	defer mu.Unlock()
	ended = !p.waiters[w]
	delete(p.waiters, w)
	if len(p.waiters) == 0 {
		p.wake()
	}
	return w.event, ended, w.err
}

func (p *poller) wake() {
	select {
	case p.joined <- struct{}{}:
	default:
	}
}

func (p *poller) run(key any, look Lookup) {
	var took time.Duration
	for {
		mu.Lock()
		waiters := slices.Collect(maps.Keys(p.waiters))
		if len(waiters) == 0 {
			delete(pollers, key)
			mu.Unlock()
			return
		}
		mu.Unlock()
		began := time.Now()
		pause, left := p.poll(look, waiters)
		before := took
		took = time.Since(began)
		if left > 0 {
			p.sleep(restAfter(took, before), pause)
		}
	}
}

// restAfter returns the shortest pause after a poll. Only two slow polls in a row lengthen it beyond maxPause, so that
// a new connection or a single lock wait does not delay the results.
func restAfter(took, before time.Duration) time.Duration {
	limit := min(max(9*before, maxPause), maxRest)
	return min(max(9*took, minPause), limit)
}

// sleep waits for the longer of rest and pause. A new waiter shortens that to rest, and the last one to leave ends it.
func (p *poller) sleep(rest, pause time.Duration) {
	rested, paused := time.After(rest), time.After(max(rest, pause))
	for end := paused; ; end = rested {
		select {
		case <-end:
			return
		case <-p.joined:
		}
		mu.Lock()
		left := len(p.waiters)
		mu.Unlock()
		if left == 0 {
			return
		}
	}
}

// poll ends the waits that are over. It returns the pause until the next poll, and the number of waiters left.
func (p *poller) poll(look Lookup, waiters []*waiter) (pause time.Duration, left int) {
	ids := make([]string, len(waiters))
	for i, w := range waiters {
		ids[i] = w.id
	}
	slices.Sort(ids)
	ctx, cancel := context.WithTimeout(context.Background(), pollTimeout)
	defer cancel()
	events, err := look(ctx, slices.Compact(ids))
	lasting := strings.HasPrefix(store.SQLState(err), "42") || store.SQLState(err) == pgerrcode.InvalidSchemaName // a missing grant, table or schema

	mu.Lock()
	defer mu.Unlock()
	for _, w := range waiters {
		e, found := events[w.id]
		state, _ := e.Of(w.consumer)
		switch {
		case !p.waiters[w]:
			continue
		case err != nil && !found:
			w.err = err
			if !lasting {
				continue
			}
		default:
			w.event = e
			w.err = nil
			if state == Waiting {
				continue
			}
		}
		delete(p.waiters, w)
		close(w.done)
	}
	if err != nil {
		return maxPause, len(p.waiters)
	}
	return min(time.Since(p.newest)/4, maxPause), len(p.waiters)
}
