package command

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"jetmesh/internal/engine/invoke"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/mesh"
)

// Operator decisions. These names appear in errors.
const (
	opRunning = "running"
	opSucceed = "succeed"
	opFail    = "fail"
	opReplay  = "replay"
	opSkip    = "skip"
)

// The operations that [Commands.DecideMany] takes.
const (
	OpReplay  = opReplay
	OpSkip    = opSkip
	OpFail    = opFail
	OpSucceed = opSucceed
)

// allowedFrom lists, for each operator decision, the statuses that it may start from.
var allowedFrom = map[string][]string{
	opRunning: {StatusPending, StatusFailed},
	opSucceed: {StatusPending, StatusRunning, StatusFailed},
	opFail:    {StatusPending, StatusRunning, StatusFailed},
	opReplay:  {StatusFailed, StatusSkipped},
	opSkip:    {StatusPending, StatusFailed},
}

// Allows reports whether an operation may start from a status.
func Allows(op, status string) bool { return slices.Contains(allowedFrom[op], status) }

// A StateError refuses a decision that the command's state does not allow.
type StateError struct {
	Op        string // running, succeed, fail, replay or skip
	CommandID string
	Status    string // the command's status at the time

	erased bool
}

func (e *StateError) Error() string {
	if e.erased {
		return fmt.Sprintf("command: cannot %s command %s: its payload was erased", e.Op, e.CommandID)
	}
	return fmt.Sprintf("command: cannot %s command %s: it is %s", e.Op, e.CommandID, e.Status)
}

// ErrNotFound means that no command has this id, or that the command has expired after its retention.
var ErrNotFound = errors.New("command: no such command")

// ErrConflict means that the command has changed since the decision about it was made.
var ErrConflict = errors.New("command: the command was changed concurrently")

// CodeClaimExpired is the error code of an attempt whose lease expired because its process stopped renewing it. After
// five such attempts in a row the code is [mesh.CodeCrashLoop], and the command is exhausted.
const CodeClaimExpired = "claim_expired"

const maxLostClaims = 5

// decide returns the command with an operator's decision applied.
func (c Command) decide(op string, a Action, now time.Time, k lifetimes) (Command, error) {
	if !slices.Contains(allowedFrom[op], c.Status) {
		return c, &StateError{Op: op, CommandID: c.ID, Status: c.Status}
	}
	if op == opReplay && c.ContentType == mesh.ErasedContentType {
		return c, &StateError{Op: op, CommandID: c.ID, Status: c.Status, erased: true}
	}
	c.NotBefore = time.Time{}
	c.Epoch++
	c.UpdatedAt = now
	c.DecidedBy = a.By
	c.Reason = a.Reason
	c.DecisionID = a.ID
	switch op {
	case opRunning:
		c.lock(a.By, now, k.claim)
		c.Status = StatusRunning
		c.NextRetryAt = time.Time{}
		c.Exhausted = false
		c.Lost = 0
	case opSucceed:
		c.setSucceeded(now, k.retention)
	case opFail:
		a.ErrorCode = cmp.Or(a.ErrorCode, "operator")
		a.ErrorMessage = cmp.Or(a.ErrorMessage, "marked failed by an operator")
		c.setFailed(invoke.Failed(a.ErrorCode, "%s", a.ErrorMessage), now, mesh.Backoff{})
		c.Lost = 0
		c.Marked = true
	case opReplay:
		c.setPending()
		if a.ResetRetries {
			c.RetriesBefore = c.RetryCount
			c.forgetFailing()
		}
		c.Lost = 0
	case opSkip:
		c.setPending()
		c.Status = StatusSkipped
		c.setSettled(now, k.retention)
	}
	return c, nil
}

// claimable reports whether an executor may claim the command now, and returns when it is due; zero means never.
func (c *Command) claimable(now time.Time) (bool, time.Time) {
	at := c.dueAt()
	if c.Status == StatusPending {
		return !c.NotBefore.After(now), at
	}
	return !at.IsZero() && !at.After(now), at
}

// claim returns the command as claimed by an instance. A previous claim whose lease has expired counts as a failed
// attempt. If that exhausts the command, it is returned as failed instead of running.
func (c Command) claim(instance string, now time.Time, lease time.Duration) Command {
	c.Epoch++
	c.UpdatedAt = now
	if c.Status == StatusRunning {
		c.Lost++
		f := invoke.Failed(CodeClaimExpired, "%s claimed the command and did not renew the lease, which expired at %s", c.LockedBy, c.LeaseUntil.Format(time.RFC3339))
		if c.Lost >= maxLostClaims {
			f.Code = mesh.CodeCrashLoop
			f.Permanent = true
		}
		c.addAttempt(mesh.Attempt{Instance: c.LockedBy, StartedAt: c.LockedAt, Duration: now.Sub(c.LockedAt), ErrorCode: f.Code, ErrorMessage: f.Text})
		c.setFailed(f, now, mesh.Backoff{})
		if c.Exhausted {
			return c
		}
	}
	c.Status = StatusRunning
	c.NextRetryAt = time.Time{}
	c.Exhausted = false
	c.lock(instance, now, lease)
	return c
}

// withResult returns the running command with the result of its attempt applied; a nil f means success.
func (c Command) withResult(f *invoke.Failure, took time.Duration, now time.Time, b mesh.Backoff, retention time.Duration) Command {
	a := mesh.Attempt{Instance: c.LockedBy, StartedAt: c.LockedAt, Duration: took}
	c.UpdatedAt = now
	c.Lost = 0
	if f == nil {
		c.setSucceeded(now, retention)
	} else {
		c.setFailed(f, now, b)
		a.ErrorCode, a.ErrorMessage = c.ErrorCode, c.ErrorMessage
	}
	c.addAttempt(a)
	return c
}

// released returns the running command as pending again, without counting an attempt.
func (c Command) released(now time.Time) Command {
	c.Epoch++
	c.UpdatedAt = now
	c.setPending()
	return c
}

// setPending makes the command pending, and clears its lock, retry time and expiry.
func (c *Command) setPending() {
	c.Status = StatusPending
	c.NextRetryAt = time.Time{}
	c.Exhausted = false
	c.SettledAt = time.Time{}
	c.ExpiresAt = time.Time{}
	c.unlock()
}

func (c *Command) setSucceeded(now time.Time, retention time.Duration) {
	c.setPending()
	c.Status = StatusSucceeded
	c.ErrorCode = ""
	c.ErrorMessage = ""
	c.Lost = 0
	c.forgetFailing()
	c.setSettled(now, retention)
}

func (c *Command) setSettled(now time.Time, retention time.Duration) {
	c.SettledAt = now
	c.ExpiresAt = now.Add(retention)
}

// setFailed records a failure and plans the retry, by the same rules as for events.
func (c *Command) setFailed(f *invoke.Failure, now time.Time, b mesh.Backoff) {
	r := meshtype.Record{RetryCount: c.RetryCount, RetriesBefore: c.RetriesBefore, MaxRetries: c.MaxRetries, UpdatedAt: now}
	if now.Before(c.RetryUntil) {
		r.MaxRetries = math.MaxInt
		c.FailingSince = cmp.Or(c.FailingSince, now)
	}
	r.FailWith(f, b)
	c.Marked = false
	c.Status = StatusFailed
	c.RetryCount = r.RetryCount
	c.Exhausted = r.Exhausted
	c.NextRetryAt = r.NextRetryAt
	c.ErrorCode, c.ErrorMessage = r.ErrorCode, r.ErrorMessage
	c.unlock()
}

func (c *Command) lock(by string, now time.Time, lease time.Duration) {
	c.LockedBy = by
	c.LockedAt = now
	c.LeaseUntil = now.Add(lease)
}

func (c *Command) unlock() {
	c.LockedBy = ""
	c.LockedAt = time.Time{}
	c.LeaseUntil = time.Time{}
}
