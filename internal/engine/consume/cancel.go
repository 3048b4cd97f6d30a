package consume

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"jetmesh/internal/engine/invoke"
	"jetmesh/internal/eventstate"
	"jetmesh/internal/natsx/kv"
	"jetmesh/internal/natsx/natsconn"
	"jetmesh/internal/natsx/roster"
	"jetmesh/mesh"
)

const cancelledText = "an operator cancelled the run"

// errCancelled is the cause of a handler's context that an operator has ended. net/http returns the cause, and a saga must
// recognise it as a cancellation.
var errCancelled = fmt.Errorf("%s: %w", cancelledText, context.Canceled)

const (
	cancelledRetryDelay = time.Second
	answerFor           = time.Minute // nobody waits longer for the result of a cancellation
)

// canCancel is false for batches, whose events share a context, and for managed webhook endpoints, whose requests time out soon.
func (s *Subscription) canCancel() bool { return s.Batches == nil && s.Budget == nil }

// cancelRun ends the handler's context, if the delivery has the run that c means.
func (d *delivery) cancelRun(c *roster.Cancellation) bool {
	run, found := d.shownRun()
	if !found || !run.CanCancel || !c.IsOf(run) {
		return false
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.settling {
		return false
	}
	d.cancelled = roster.RunsOn
	d.cancel(errCancelled)
	d.r.log.Info().Str("event_id", d.event.ID).Msg("an operator has cancelled a handler's run")
	return true
}

// excuseIfCancelledLocked turns the error of a cancelled run into a postponement, so that it costs no attempt and keeps
// its order. A handler that has committed its transaction cannot run again.
func (d *delivery) excuseIfCancelledLocked(abandoned bool) {
	switch {
	case d.cancelled == "":
	case abandoned, d.failure != nil && d.failure.Code == invoke.CodeCommittedEarly:
		d.cancelled = roster.Failed
	case d.failure == nil:
		d.cancelled = roster.Succeeded
	default:
		d.cancelled = roster.Stopped
		d.failure = &invoke.Failure{Code: mesh.CodeError, Text: cancelledText, Delay: cancelledRetryDelay, Postponed: true, Why: eventstate.WaitCancelled}
	}
}

func (d *delivery) cancelResult() roster.CancelResult {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.cancelled
}

// A canceller carries out the cancellations that operators store for this process.
type canceller struct {
	pool   *Pool
	key    string
	readAt time.Time
	found  bool                              // the process has a key to remove
	runs   map[roster.Cancellation]*delivery // until their results are stored; the key has no Result
}

// poll reads the cancellations only while the process reports runs, or owes an answer.
func (c *canceller) poll(ctx context.Context, reportsRuns bool) {
	if len(c.runs) == 0 && (!reportsRuns || time.Since(c.readAt) < roster.CancelPollInterval) {
		return
	}
	c.readAt = time.Now()
	ctx, cancel := context.WithTimeout(ctx, natsconn.PublishTimeout)
	defer cancel()
	stored, err := kv.Change(ctx, c.pool.registry.Checkpoints.Bucket, c.key, func(list *[]roster.Cancellation, found bool) (changed bool) {
		c.found = c.found || found
		for i, asked := range *list {
			(*list)[i].Result = c.carryOut(asked)
			changed = changed || (*list)[i].Result != asked.Result
		}
		return changed
	})
	if err != nil {
		c.pool.bus.Log.Debug().Err(err).Msg("cannot read the runs that operators have cancelled")
		return
	}
	maps.DeleteFunc(c.runs, func(asked roster.Cancellation, _ *delivery) bool {
		asked.Result = roster.RunsOn
		return !slices.Contains(stored, asked) || c.pool.bus.Now().Sub(asked.AskedAt) > answerFor
	})
}

// carryOut cancels the run, unless that is done, and returns the result so far.
func (c *canceller) carryOut(asked roster.Cancellation) roster.CancelResult {
	result := asked.Result
	asked.Result = ""
	if d := c.runs[asked]; d != nil {
		return d.cancelResult()
	}
	if result != roster.Unanswered {
		return result
	}
	for _, r := range c.pool.listRunners() {
		if r.sub.Name != asked.Subscription {
			continue
		}
		for _, d := range r.heartbeats.list() {
			if d.cancelRun(&asked) {
				c.runs[asked] = d
				return roster.RunsOn
			}
		}
		if slices.ContainsFunc(r.hung.runs(), asked.IsOf) {
			return roster.RunsOn // its Timeout has ended the context
		}
	}
	return roster.EndedFirst
}
