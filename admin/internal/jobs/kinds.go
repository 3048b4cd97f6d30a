package jobs

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sync/errgroup"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/access"
	"jetmesh/admin/internal/problem"
	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/operator"
	"jetmesh/internal/upkeep"
	"jetmesh/outbox"
	"jetmesh/saga/command"
)

// A targetOperation is the operation that a job applies to its targets. Exactly one field is set.
type targetOperation struct{ Event, Command, Letter string }

const (
	opReplay  = "replay"
	OpDiscard = "discard"
)

// Kinds maps each kind of job to its operation. Replays to a webhook endpoint are handled separately.
var Kinds = map[client.JobKind]targetOperation{
	client.ReplayEvents:       {Event: operator.OpReplay},
	client.SkipEvents:         {Event: operator.OpSkip},
	client.FailEvents:         {Event: operator.OpFail},
	client.DispatchEvents:     {Event: operator.OpDispatch},
	client.ReplayCommands:     {Command: command.OpReplay},
	client.SkipCommands:       {Command: command.OpSkip},
	client.FailCommands:       {Command: command.OpFail},
	client.SucceedCommands:    {Command: command.OpSucceed},
	client.ReplayDeadLetters:  {Letter: opReplay},
	client.DiscardDeadLetters: {Letter: OpDiscard},
}

// NeedsOutbox reports whether a kind of job reads or changes rows. The other kinds use only NATS, so any server may run
// them.
func NeedsOutbox(kind string) bool {
	k := Kinds[client.JobKind(kind)]
	return k.Command == "" && k.Letter != OpDiscard
}

// maxConcurrency limits the concurrent NATS requests of one job or list.
const maxConcurrency = 16

// InParallel calls fn for 0 to n-1, at most maxConcurrency at a time, and returns the first error.
func InParallel(n int, fn func(i int) error) error {
	var g errgroup.Group
	g.SetLimit(maxConcurrency)
	for i := range n {
		g.Go(func() error { return fn(i) })
	}
	return g.Wait()
}

// apply performs the job's operation on targets, and returns one error or nil for each. A target that this job has
// already processed counts as a success.
func (j *Runner) apply(ctx context.Context, doc Job, targets []Target) []error {
	errs := make([]error, len(targets))
	var allowed []int // indexes of the targets that the token may act on
	for i, t := range targets {
		errs[i] = t.PermissionError()
		if errs[i] == nil {
			allowed = append(allowed, i)
		}
	}
	kind := Kinds[client.JobKind(doc.Kind)]
	a := operator.Action{By: doc.By, Reason: doc.Reason, ID: doc.ID, ResetRetries: doc.ResetRetries, ErrorCode: doc.ErrorCode, ErrorMessage: doc.ErrorMessage}
	switch {
	case doc.Kind == string(client.ReplayWebhooks):
		return j.redeliver(ctx, doc, targets, a)
	case kind.Event != "":
		list := make([]operator.Target, len(allowed))
		for i, at := range allowed {
			list[i] = targets[at].OutboxTarget()
		}
		for i, r := range j.operator.DecideMany(ctx, kind.Event, list, a) {
			errs[allowed[i]] = r.Err
		}
	case kind.Command != "":
		list := make([]command.Target, len(allowed))
		for i, at := range allowed {
			list[i] = command.Target{ID: targets[at].ID, Status: targets[at].Status}
		}
		for i, err := range j.commands.DecideMany(ctx, kind.Command, list, command.Action{
			By: doc.By, Reason: doc.Reason, ID: doc.ID, ResetRetries: doc.ResetRetries, ErrorCode: doc.ErrorCode, ErrorMessage: doc.ErrorMessage,
		}) {
			errs[allowed[i]] = err
		}
	default:
		_ = InParallel(len(allowed), func(i int) error { // errors are collected in errs
			t := targets[allowed[i]]
			if kind.Letter == OpDiscard {
				errs[allowed[i]] = upkeep.Discard(ctx, j.Bucket.Mesh, t.Seq, doc.By)
			} else {
				errs[allowed[i]] = j.refuseIfPermanent(ctx, doc, t, j.replayDead(ctx, t, a))
			}
			return nil
		})
	}
	return errs
}

// OutboxTarget converts the target for package outbox.
func (t Target) OutboxTarget() operator.Target {
	return operator.Target{ID: t.ID, Generation: t.Generation}
}

// PermissionError returns an error if the job's token may not act on the target.
func (t Target) PermissionError() error {
	switch {
	case t.Withheld == "":
		return nil
	case t.Missing && t.Seq > 0:
		return meshtype.ErrNoDeadLetter
	case t.Missing:
		return outbox.ErrNotFound
	}
	return access.Denied(t.Withheld)
}

// replayDead replays a dead letter. A missing letter counts as a success if its failure record shows that this job
// replayed it.
func (j *Runner) replayDead(ctx context.Context, t Target, a operator.Action) error {
	if err := t.CheckWanted(ctx, j.Bucket.Mesh); err != nil {
		return err
	}
	if err := j.checkNotSkipped(ctx, t); err != nil {
		return err
	}
	_, err := j.operator.ReplayDead(ctx, t.Seq, a)
	if !errors.Is(err, meshtype.ErrNoDeadLetter) || t.Subscription == "" {
		return err
	}
	rec, _, recErr := engine.Of(j.Bucket.Mesh).Ledger.Record(ctx, t.Subscription, t.ID)
	if recErr != nil {
		return recErr
	}
	if rec != nil && rec.DecisionID == a.ID {
		return nil
	}
	if rec != nil && rec.Status == meshtype.RecordDispatched { // a sweep has removed the letter
		gone := problem.Of(err)
		gone.CurrentStatus = outbox.StatusDispatched
		gone.Cause = err
		return gone
	}
	return err
}

// checkNotSkipped refuses a dead letter whose event has been skipped. Such a letter stays until the next sweep, and a
// replay would undo the skip.
func (j *Runner) checkNotSkipped(ctx context.Context, t Target) error {
	if t.Subscription == "" || t.ID == "" { // the letter was missing or malformed
		return nil
	}
	rec, _, err := engine.Of(j.Bucket.Mesh).Ledger.Record(ctx, t.Subscription, t.ID)
	if rec != nil && rec.Status == meshtype.RecordSkipped {
		return &operator.StateError{Op: operator.OpReplay, EventID: t.ID, Status: rec.Status}
	}
	return err
}

// isRefusal reports whether an error rejects the target itself, so that a retry would not help.
func isRefusal(err error) bool {
	denied := (*problem.Problem)(nil)
	return operator.Refused(err) || command.Refused(err) || errors.Is(err, meshtype.ErrNoDeadLetter) || errors.As(err, &denied) && denied.Status == 403
}

// refusalOf returns why the job has refused a target.
func (j *Job) refusalOf(err error) *problem.Problem {
	p := *problem.Of(err)
	if j.needsNoReplay(p.CurrentStatus) {
		p.Detail = "already handled, so it needs no replay"
	}
	return &p
}

// refuse records a refused target, grouped with the others that were refused for the same reason.
func (c *Chunk) refuse(t Target, p *problem.Problem) {
	id := RefusedID(t)
	r := refusalGroup{Code: p.Code, Status: p.CurrentStatus, Detail: strings.ReplaceAll(p.Detail, id, "$id")}
	for i := range c.Refused {
		if o := &c.Refused[i]; o.Code == r.Code && o.Status == r.Status && o.Detail == r.Detail {
			o.IDs = append(o.IDs, id)
			return
		}
	}
	r.IDs = []string{id}
	c.Refused = append(c.Refused, r)
}

// RefusedID returns a target's id as the caller gave it: the sequence number for a dead letter.
func RefusedID(t Target) string {
	if t.Seq > 0 {
		return strconv.FormatUint(t.Seq, 10)
	}
	return t.ID
}

// Unique returns a copy of list without duplicates, in the original order.
func Unique[T comparable](list []T) []T {
	seen := make(map[T]bool, len(list))
	return slices.DeleteFunc(slices.Clone(list), func(v T) bool {
		twice := seen[v]
		seen[v] = true
		return twice
	})
}
