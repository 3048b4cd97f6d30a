package command

import (
	"cmp"
	"context"
	"time"

	"jetmesh/mesh"
)

// hasOwnLimit reports whether the writer set the command's MaxAttempts. A document may lack MaxRetriesGiven, but
// any limit other than the default must come from the writer.
func (c *Command) hasOwnLimit() bool { return c.MaxRetriesGiven || c.MaxRetries != mesh.MaxRetries(0) }

// planRetries stores an executor's RetryFor in the command, so that it also covers a failure that others record.
func (c *Command) planRetries(retryFor time.Duration, now time.Time) {
	c.RetryUntil = time.Time{}
	if retryFor > 0 && !c.hasOwnLimit() {
		c.RetryUntil = cmp.Or(c.FailingSince, now).Add(retryFor)
	}
}

// forgetFailing makes RetryFor begin again at the next failure.
func (c *Command) forgetFailing() {
	c.FailingSince = time.Time{}
	c.RetryUntil = time.Time{}
}

// keepsFailingSince returns the time of the first failure if the command would be exhausted without RetryFor.
func (c *Command) keepsFailingSince(time.Time) time.Time {
	if c.dueAt().IsZero() || c.RetryUntil.IsZero() || c.RetryCount-c.RetriesBefore < c.MaxRetries {
		return time.Time{}
	}
	return c.FailingSince
}

// Failing groups, by consumer and type, the commands that have used their attempts and are still retried because of
// [ExecutorConfig].RetryFor. Each sample is the one that has been failing longest, without its payload.
func (v *View) Failing() []OverdueGroup { return v.groupOpen((*Command).keepsFailingSince) }

// Failing is [View.Failing] for a program that has no view. It takes samples, as [Commands.Overdue] does.
func (c Commands) Failing(ctx context.Context) ([]OverdueGroup, error) {
	return c.sampleOpen(ctx, (*Command).keepsFailingSince)
}
