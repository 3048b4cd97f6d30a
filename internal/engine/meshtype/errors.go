package meshtype

import (
	"errors"
	"fmt"
	"strings"
)

// ErrUnreadable means that a stored failure record does not decode, for example after a manual edit. Delete its key in
// the bucket; the event's outbox row then determines its state.
var ErrUnreadable = errors.New("the record does not decode: delete its key in the bucket of failure records")

// ErrNoDeadLetter means that no dead letter has the given sequence.
var ErrNoDeadLetter = errors.New("mesh: no such dead letter")

// ErrInUse means that a process is consuming the subscription.
var ErrInUse = errors.New("mesh: the subscription is being consumed: stop its processes, or force it")

// An UnansweredError names durables that exist but cannot be read now, because they are electing a new leader. That
// takes a few seconds. Never treat these durables as deleted.
type UnansweredError struct{ Durables []string }

func (e *UnansweredError) Error() string {
	return fmt.Sprintf("mesh: durables %s have no leader at the moment, try again in a few seconds", strings.Join(e.Durables, ", "))
}
