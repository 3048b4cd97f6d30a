package consume

import (
	"context"
)

// workers holds the goroutines that run a runner's handlers. They are reused, because a new goroutine must grow its
// stack. Each worker wakes the next one before it starts a handler. Slow handlers therefore all run at once, while a
// few workers get through a backlog of fast handlers without a goroutine switch per event. The slots' mutex guards all
// fields.
type workers struct {
	tasks  []task   // deliveries that have a slot but no worker yet
	idle   []worker // a stack: the most recently busy worker is on top
	waking bool     // a worker was woken and has not taken a task yet
}

// A worker is the channel on which an idle worker goroutine waits. A send wakes the goroutine, and closing the channel
// ends it.
type worker chan struct{}

type task struct {
	d        *delivery
	handlers context.Context
}

// wakeLocked wakes or starts a worker if there are tasks, unless one is already waking.
func (s *slots) wakeLocked() {
	ws := &s.workers
	if ws.waking || len(ws.tasks) == 0 {
		return
	}
	ws.waking = true
	if last := len(ws.idle) - 1; last >= 0 {
		ws.idle[last] <- struct{}{}
		ws.idle = ws.idle[:last]
	} else {
		go s.work(make(worker, 1))
	}
}

// work runs tasks until the worker is dismissed, or a handler calls runtime.Goexit.
func (s *slots) work(w worker) {
	for awake := true; awake; _, awake = <-w {
		s.mu.Lock()
		s.workers.waking = false
		t := s.nextTaskLocked(w)
		s.mu.Unlock()
		for t.d != nil {
			t = t.d.handle(t.handlers, w)
		}
	}
}

// nextTaskLocked gives a worker the oldest task. Without one, the worker becomes idle or is dismissed.
func (s *slots) nextTaskLocked(w worker) (t task) {
	switch ws := &s.workers; {
	case len(ws.tasks) > 0:
		t = popFront(&ws.tasks)
		s.wakeLocked()
	case s.stopped || len(ws.idle) >= s.r.sub.Concurrency:
		close(w)
	default:
		ws.idle = append(ws.idle, w)
	}
	return t
}

// dismissLocked ends the idle workers.
func (s *slots) dismissLocked() {
	for _, w := range s.workers.idle {
		close(w)
	}
	s.workers.idle = nil
}

// popFront removes the first element of a queue. A queue that becomes empty keeps its capacity.
func popFront[T any](queue *[]T) T {
	q := *queue
	first := q[0]
	clear(q[:1])
	*queue = q[1:]
	if len(q) == 1 {
		*queue = q[:0]
	}
	return first
}

// trySend sends without blocking. If the channel is full, the value is dropped.
func trySend[T any](ch chan<- T, value T) {
	select {
	case ch <- value:
	default:
	}
}
