package progress

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"jetmesh/outbox/internal/store"
)

// The pause between two polls is a quarter of the youngest waiter's age, within these bounds. Polls take at most a
// tenth of one connection's time.
const (
	minPause    = 5 * time.Millisecond
	maxPause    = 250 * time.Millisecond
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
		if left == 0 {
			continue
		}
		rest := min(max(9*time.Since(began), minPause), maxPause)
		time.Sleep(rest)
		select {
		case <-p.joined:
		case <-time.After(pause - rest):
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
	lasting := strings.HasPrefix(store.SQLState(err), "42") || store.SQLState(err) == "3F000" // a missing grant, table or schema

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
