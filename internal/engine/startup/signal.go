package startup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
)

// A Signal holds the result of a start. The first call of Started or Ended decides it.
type Signal struct {
	once sync.Once
	done chan struct{}
	err  error
}

// New returns a signal that is not decided.
func New() *Signal { return &Signal{done: make(chan struct{})} }

// Started records that the start has succeeded.
func (s *Signal) Started() { s.decide(nil) }

// Ended records the result of Run.
func (s *Signal) Ended(err error) {
	s.decide(fmt.Errorf("the subscriptions have not started: %w", cmp.Or(err, errStopped)))
}

var errStopped = errors.New("they were stopped first")

func (s *Signal) decide(err error) {
	s.once.Do(func() {
		s.err = err
		close(s.done)
	})
}

// Wait returns the result, or the error of ctx if that ends first.
func (s *Signal) Wait(ctx context.Context) error {
	select {
	case <-s.done:
	case <-ctx.Done():
	}
	select {
	case <-s.done:
		return s.err
	default:
		return ctx.Err()
	}
}

// Follow calls Started if wait returns nil. Call the result after Run, or one round of it, has returned.
func (s *Signal) Follow(wait func(context.Context) error) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var waiting sync.WaitGroup
	waiting.Go(func() {
		if wait(ctx) == nil {
			s.Started()
		}
	})
	return func() { cancel(); waiting.Wait() }
}
