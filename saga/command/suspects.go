package command

import (
	"context"
	"errors"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

// A crash ends every claim of its process, so nobody knows which command caused it. Each of them becomes a suspect, and
// an executor runs one suspect at a time. The next crash then costs the other suspects nothing.

// errNeedsTurn means that a command was not claimed, because it is a suspect.
var errNeedsTurn = errors.New("command: a suspect of a crash needs its turn")

// isSuspect reports whether the command's last attempt ended without a result.
func (c *Command) isSuspect() bool { return c.Lost > 0 }

// awaitTurn waits until no other suspect runs in the executor. Meanwhile the command is unclaimed, and the caller's
// slot serves other commands. If ctx ends first, awaitTurn returns false, and the caller has neither turn nor slot.
func (s *consumerRunner) awaitTurn(ctx context.Context, hint jetstream.Msg) bool {
	select {
	case s.executor.suspectTurn <- struct{}{}:
		return true
	default:
	}
	<-s.slots
	if !s.acquire(ctx, s.executor.suspectTurn, hint) {
		return false
	}
	if !s.acquire(ctx, s.slots, hint) {
		s.endTurn()
		return false
	}
	return true
}

func (s *consumerRunner) endTurn() { <-s.executor.suspectTurn }

// acquire waits for room in a semaphore, and keeps the hint from being redelivered. It returns false if ctx ends first.
func (s *consumerRunner) acquire(ctx context.Context, semaphore chan<- struct{}, hint jetstream.Msg) bool {
	beat := time.NewTicker(s.executor.cfg.AckWait / 3)
	defer beat.Stop()
	for ctx.Err() == nil {
		select {
		case semaphore <- struct{}{}:
			return true
		case <-beat.C:
			s.logAckError(hint.InProgress())
		case <-ctx.Done():
		}
	}
	return false
}
