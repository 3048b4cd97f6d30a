package command

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"jetmesh/mesh"
)

// Commands enqueues commands and operates them. Each write is a compare-and-set: of two concurrent writes
// one wins, and the other sees its result. Its methods are safe for concurrent use.
type Commands struct {
	Mesh *mesh.Mesh
	// Retention is how long a command that succeeded or was skipped is remembered, and its key with it; default 30 d, at least
	// 1 s, in whole seconds. The setting of the process that settles a command applies: give executors
	// and operators the same value. Commands that are not settled are never forgotten.
	Retention time.Duration
	// ClaimTimeout is how long an operator holds a command after marking it running; default 10 min, from 1 s to 1000 h.
	ClaimTimeout time.Duration
}

// Enqueued is the result of [Commands.Enqueue] or [EnqueueTx].
type Enqueued struct {
	Command  Command // as it is stored
	Revision uint64  // of its document; 0 from EnqueueTx
	// Existed: a command of this idempotency key (or id) was there already. Command is that one, and nothing was written.
	Existed bool
	// Differs: the existing command has another payload, content type, consumer, type or aggregate than the one given.
	Differs bool
}

// Enqueue stores a command and wakes its executors. An invalid command is reported before anything is stored,
// as [mesh.FieldError]s and [mesh.KeyError]s joined. A key that is known already is no error, see [Enqueued]. A
// new command is refused with [ErrFull] while the bucket is nine tenths full.
func (c Commands) Enqueue(ctx context.Context, cmd Command) (Enqueued, error) {
	return c.enqueue(ctx, cmd, "")
}

// enqueue is Enqueue for a command that stands in an outbox, unless that is "".
func (c Commands) enqueue(ctx context.Context, cmd Command, outbox string) (Enqueued, error) {
	cmd, err := prepare(ctx, cmd)
	if err != nil {
		return Enqueued{}, err
	}
	cmd.Outboxes = outboxesOf(outbox)
	s := store{c.Mesh}
	for range 10 {
		// Also for the server's time, before the command gets its own.
		bucket, err := s.open(ctx)
		if err != nil {
			return Enqueued{}, err
		}
		stored, revision, err := s.getFrom(ctx, bucket, cmd.ID)
		if err == nil {
			if outbox != "" && !stored.settled() && !slices.Contains(stored.Outboxes, outbox) {
				stored.Outboxes = append(stored.Outboxes, outbox)
				if revision, err = s.put(ctx, stored, revision); errors.Is(err, ErrConflict) {
					continue
				} else if err != nil {
					return Enqueued{}, err
				}
			}
			if stored.Status == StatusPending && !stored.NotBefore.After(now(c.Mesh)) {
				err = hintError(s.hint(ctx, stored.Consumer, stored.Type, stored.ID))
			}
			return Enqueued{Command: stored, Revision: revision, Existed: true, Differs: cmd.differs(&stored)}, err
		}
		if !errors.Is(err, ErrNotFound) {
			return Enqueued{}, err
		}
		if fuller(bucket.CachedInfo(), refuseAbove) {
			return Enqueued{}, ErrFull
		}
		at := now(c.Mesh)
		cmd.Status, cmd.CreatedAt, cmd.UpdatedAt = StatusPending, at, at
		revision, err = s.put(ctx, cmd, 0)
		if errors.Is(err, ErrConflict) {
			continue
		}
		if err != nil {
			return Enqueued{}, err
		}
		fault("stored")
		if cmd.NotBefore.After(at) { // no hint yet: an executor of the first release would run it at once
			return Enqueued{Command: cmd, Revision: revision}, nil
		}
		return Enqueued{Command: cmd, Revision: revision}, hintError(s.hint(ctx, cmd.Consumer, cmd.Type, cmd.ID))
	}
	return Enqueued{}, fmt.Errorf("command: enqueue %s: %w", cmd.ID, ErrConflict)
}

// hintError drops a hint's error unless it needs an operator: the command is stored, and a sweep republishes the hint.
func hintError(err error) error {
	if denied := (*mesh.PermissionError)(nil); errors.As(err, &denied) {
		return err
	}
	return nil
}

// Get reads a command, with the revision of its document, which changes with every write. It returns [ErrNotFound] when there
// is none.
func (c Commands) Get(ctx context.Context, id string) (Command, uint64, error) {
	return store{c.Mesh}.get(ctx, id)
}

// An Action says who decides something and why; both are kept in the command.
type Action struct {
	By, Reason string
	// ID of the job or request, if any. [Commands.ReplayMany] uses it to recognise targets that it has already replayed.
	ID string
	// Revision, unless it is 0, is that of the document that the decision was made about. If it is not the present one
	// any more, nothing is decided: [ErrConflict].
	Revision uint64
	// ResetRetries gives a replayed command a fresh budget of retries. Without it an exhausted one gets one more attempt.
	ResetRetries bool
	// ErrorCode and ErrorMessage of a command that is marked failed; default "operator".
	ErrorCode, ErrorMessage string
}

// Running marks a pending or failed command as being executed by hand. When the claim timeout has passed, it counts as an
// attempt that failed, and executors may claim it.
func (c Commands) Running(ctx context.Context, id string, a Action) (Command, uint64, error) {
	return c.do(ctx, opRunning, id, a)
}

// Succeed marks a pending, running or failed command as done. A running handler may finish, but its result is dropped.
func (c Commands) Succeed(ctx context.Context, id string, a Action) (Command, uint64, error) {
	return c.do(ctx, opSucceed, id, a)
}

// Fail marks a pending, running or failed command failed like a failed handler does: retryCount + 1, and another attempt
// while the budget lasts. The result of a running handler is dropped.
func (c Commands) Fail(ctx context.Context, id string, a Action) (Command, uint64, error) {
	return c.do(ctx, opFail, id, a)
}

// Replay makes a failed or skipped command pending again. Its retryCount stays.
func (c Commands) Replay(ctx context.Context, id string, a Action) (Command, uint64, error) {
	return c.do(ctx, opReplay, id, a)
}

// Skip makes a pending or failed command unnecessary. A running command is refused: mark it first.
func (c Commands) Skip(ctx context.Context, id string, a Action) (Command, uint64, error) {
	return c.do(ctx, opSkip, id, a)
}

// do returns the command as it stands, also with a [StateError] and [ErrConflict].
func (c Commands) do(ctx context.Context, op, id string, a Action) (Command, uint64, error) {
	k := keeping{c.ClaimTimeout, c.Retention}
	if err := errors.Join(k.complete(), a.check(op)); err != nil {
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
		fault("decided")
		if !next.due().IsZero() {
			err = hintError(s.hint(ctx, next.Consumer, next.Type, id))
		}
		return next, revision, err
	}
	return Command{}, 0, fmt.Errorf("command: cannot %s command %s: %w", op, id, ErrConflict)
}
