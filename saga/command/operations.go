package command

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"jetmesh/internal/engine/travel"
	"jetmesh/internal/obs/advice"
	"jetmesh/mesh"
)

// Commands enqueues commands and applies operator decisions to them. Each write is a compare-and-set: of two concurrent
// writes one wins, and the other sees its result. The methods are safe for concurrent use.
type Commands struct {
	Mesh *mesh.Mesh
	// Retention is how long a succeeded or skipped command and its key are kept; default 30 d, at least 1 s, in whole
	// seconds. The process that settles a command applies its own setting, so give executors and operators the same
	// value. Unsettled commands never expire.
	Retention time.Duration
	// ClaimTimeout is how long an operator holds a command after marking it running; default 10 min, from 1 s to 1000
	// h.
	ClaimTimeout time.Duration
}

// Enqueued is the result of [Commands.Enqueue] or [Write].
type Enqueued struct {
	Command  Command // the stored command
	Revision uint64  // revision of the command's document; 0 from Write
	// Existed is true if a command with this idempotency key (or id) already existed. Command is then the existing
	// command, and nothing was written. From Write it has no Status, which only [Commands.Get] knows.
	Existed bool
	// Differs is true if the existing command has a different payload, content type, consumer, type, aggregate or tenant.
	// Another NotBefore, Headers or MaxAttempts is ignored.
	Differs bool
}

// Enqueue stores a command and wakes its executors. It reports an invalid command before anything is stored, as joined
// [mesh.FieldError]s and [mesh.KeyError]s. A known key is treated as by [Write]. A new command is refused
// with [ErrFull] while the bucket is over 90% full. The command gets the context's tenant, unless it names its own.
func (c Commands) Enqueue(ctx context.Context, cmd Command) (Enqueued, error) {
	event := cmd.event()
	travel.List(nil).Fill(ctx, &event)
	cmd.Headers = event.Headers
	e, err := c.enqueue(ctx, cmd, "")
	if e.Differs && err == nil {
		advice.KeyReused.Warn(c.Mesh.Logger()).Str("command_id", e.Command.ID).Str("consumer", cmd.Consumer).Str("type", cmd.Type).
			Msg("a command was not enqueued: its key belongs to a different command")
	}
	return e, err
}

// enqueue implements Enqueue. outbox is the source id of the outbox that holds the command's row, or "" for none.
func (c Commands) enqueue(ctx context.Context, cmd Command, outbox string) (Enqueued, error) {
	cmd, err := prepare(ctx, cmd)
	if err != nil {
		return Enqueued{}, err
	}
	cmd.Outboxes = outboxesOf(outbox)
	s := store{c.Mesh}
	for range 10 {
		// Opening the stream also syncs the clock with the server, before the command gets its timestamps.
		bucket, err := s.open(ctx)
		if err != nil {
			return Enqueued{}, err
		}
		stored, revision, err := s.getFrom(ctx, bucket, cmd.ID)
		if err == nil {
			if err := cmd.checkKey(&stored); err != nil { // the outbox must not follow another action's command
				return Enqueued{Command: stored, Revision: revision, Existed: true, Differs: true}, err
			}
			if err := checkClash(ctx, c.Mesh, outbox, &cmd, &stored); err != nil {
				return Enqueued{}, err
			}
			if outbox != "" && !stored.settled() && !slices.Contains(stored.Outboxes, outbox) {
				stored.Outboxes = append(stored.Outboxes, outbox)
				if revision, err = s.put(ctx, stored, revision); errors.Is(err, ErrConflict) {
					continue
				} else if err != nil {
					return Enqueued{}, err
				}
			}
			if stored.Status == StatusPending && !stored.NotBefore.After(now(c.Mesh)) {
				err = operatorErrorOnly(s.publishHint(ctx, stored.Consumer, stored.Type, stored.ID))
			}
			return Enqueued{Command: stored, Revision: revision, Existed: true, Differs: cmd.differs(&stored)}, err
		}
		if !errors.Is(err, ErrNotFound) {
			return Enqueued{}, err
		}
		if fullerThan(bucket.CachedInfo(), refuseThreshold) {
			return Enqueued{}, ErrFull
		}
		at := now(c.Mesh)
		cmd.Status = StatusPending
		cmd.CreatedAt = at
		cmd.UpdatedAt = at
		revision, err = s.put(ctx, cmd, 0)
		if errors.Is(err, ErrConflict) {
			continue
		}
		if err != nil {
			return Enqueued{}, err
		}
		reachFaultPoint("stored")
		if cmd.NotBefore.After(at) { // a sweep wakes the executors when it is due
			return Enqueued{Command: cmd, Revision: revision}, nil
		}
		return Enqueued{Command: cmd, Revision: revision}, operatorErrorOnly(s.publishHint(ctx, cmd.Consumer, cmd.Type, cmd.ID))
	}
	return Enqueued{}, fmt.Errorf("command: enqueue %s: %w", cmd.ID, ErrConflict)
}

// operatorErrorOnly ignores a failure to wake the executors, unless it needs an operator: the command is stored, and a
// sweep wakes them later.
func operatorErrorOnly(err error) error {
	if denied := (*mesh.PermissionError)(nil); errors.As(err, &denied) {
		return err
	}
	return nil
}

// Get returns a command and the revision of its document, which changes with every write. It returns [ErrNotFound] if
// the command does not exist.
func (c Commands) Get(ctx context.Context, id string) (Command, uint64, error) {
	return store{c.Mesh}.get(ctx, id)
}

// An Action records who makes a decision about a command, and why. Both are stored in the command.
type Action struct {
	By, Reason string
	// ID of the job or request, if any. [Commands.ReplayMany] uses it to recognise targets that it has already
	// replayed.
	ID string
	// Revision is the revision of the document on which the decision is based; 0 matches any. If the document has
	// changed since, the decision fails with [ErrConflict].
	Revision uint64
	// ResetRetries gives a replayed command a fresh retry budget. Without it, an exhausted command gets one more
	// attempt.
	ResetRetries bool
	// ErrorCode and ErrorMessage of a command that is marked failed; default "operator".
	ErrorCode, ErrorMessage string
}

// Running marks a pending or failed command as being executed by hand. When the claim timeout has passed, that counts
// as a failed attempt, and executors may claim the command.
func (c Commands) Running(ctx context.Context, id string, a Action) (Command, uint64, error) {
	return c.applyDecision(ctx, opRunning, id, a)
}

// Succeed marks a pending, running or failed command as done. A running handler may finish, but its result is dropped.
func (c Commands) Succeed(ctx context.Context, id string, a Action) (Command, uint64, error) {
	return c.applyDecision(ctx, opSucceed, id, a)
}

// Fail marks a pending, running or failed command as failed, with the same effect as a handler's error: retryCount
// grows by one, and a retry follows while the budget lasts. The result of a running handler is dropped.
func (c Commands) Fail(ctx context.Context, id string, a Action) (Command, uint64, error) {
	return c.applyDecision(ctx, opFail, id, a)
}

// Replay makes a failed or skipped command pending again. Its retryCount stays.
func (c Commands) Replay(ctx context.Context, id string, a Action) (Command, uint64, error) {
	return c.applyDecision(ctx, opReplay, id, a)
}

// Skip marks a pending or failed command as not needed. A running command is refused: mark it failed first.
func (c Commands) Skip(ctx context.Context, id string, a Action) (Command, uint64, error) {
	return c.applyDecision(ctx, opSkip, id, a)
}

// applyDecision applies an operator's decision. It returns the current command even with a [StateError] or an outdated
// Action.Revision.
func (c Commands) applyDecision(ctx context.Context, op, id string, a Action) (Command, uint64, error) {
	k := lifetimes{c.ClaimTimeout, c.Retention}
	if err := errors.Join(k.normalize(), a.check(op)); err != nil {
		return Command{}, 0, err
	}
	s := store{c.Mesh}
	for range 10 {
		cmd, revision, err := s.get(ctx, id)
		if err != nil {
			return Command{}, 0, err
		}
		if a.Revision != 0 && a.Revision != revision {
			return cmd, revision, fmt.Errorf("command: cannot %s command %s: %w", op, id, ErrConflict)
		}
		next, err := cmd.decide(op, a, now(c.Mesh), k)
		if err != nil {
			return cmd, revision, err
		}
		revision, err = s.put(ctx, next, revision)
		if errors.Is(err, ErrConflict) {
			continue
		}
		if err != nil {
			return Command{}, 0, err
		}
		reachFaultPoint("decided")
		if !next.dueAt().IsZero() {
			err = operatorErrorOnly(s.publishHint(ctx, next.Consumer, next.Type, id))
		}
		return next, revision, err
	}
	return Command{}, 0, fmt.Errorf("command: cannot %s command %s: %w", op, id, ErrConflict)
}
