package client

import (
	"context"
	"iter"
	"time"

	"jetmesh/internal/retry"
)

const (
	jobs     = "jobs"
	lookEach = time.Second // at a job that has run for a while
)

// ListJobs returns a page of the latest jobs, the newest first.
func (c *Client) ListJobs(ctx context.Context, p ...ListJobsParams) (JobPage, error) {
	return get[JobPage](ctx, c, p, jobs)
}

// Jobs goes through all pages of [Client.ListJobs]. Limit is the size of a page.
func (c *Client) Jobs(ctx context.Context, p ...ListJobsParams) iter.Seq2[Job, error] {
	return pages[Job](ctx, c, p, jobs)
}

// GetJob returns a job with its progress and its refused records.
func (c *Client) GetJob(ctx context.Context, id string) (Job, error) {
	return get[Job](ctx, c, nil, jobs, id)
}

// ListFailedAgain returns a page of the events or commands that failed after a job replayed them.
func (c *Client) ListFailedAgain(ctx context.Context, id string, p ...ListFailedAgainParams) (FailedAgainPage, error) {
	return get[FailedAgainPage](ctx, c, p, jobs, id, "failed-again")
}

// CancelJob ends a job after its current step. Finished work is not undone.
func (c *Client) CancelJob(ctx context.Context, id string, a Action, p ...CancelJobParams) (Job, error) {
	return post[Job](ctx, c, a, p, jobs, id, "cancel")
}

// Wait returns a job that has ended: replayed, refused in part, or cancelled. Meanwhile it tells progress, if not nil, how
// far the job is. A paused job is waited for, too. A job goes on when ctx ends.
func (c *Client) Wait(ctx context.Context, id string, progress func(Job)) (Job, error) {
	for b := retry.Start(50*time.Millisecond, lookEach); ; {
		job, err := c.GetJob(ctx, id)
		if err != nil {
			return job, err
		}
		if progress != nil {
			progress(job)
		}
		if !job.FinishedAt.IsZero() { // a cancelled job may still be replaying its last events
			return job, nil
		}
		if b.Wait(ctx); ctx.Err() != nil {
			return job, failed(CodeInterrupted, "Interrupted", "interrupted; the job goes on", ctx.Err())
		}
	}
}

// PauseJob pauses a job after its current step, until [Client.ResumeJob].
func (c *Client) PauseJob(ctx context.Context, id string, a Action, p ...PauseJobParams) (Job, error) {
	return post[Job](ctx, c, a, p, jobs, id, "pause")
}

// ResumeJob lets a paused job go on.
func (c *Client) ResumeJob(ctx context.Context, id string, a Action, p ...ResumeJobParams) (Job, error) {
	return post[Job](ctx, c, a, p, jobs, id, "resume")
}

// batch starts a job. It refuses a dry run.
func batch(ctx context.Context, c *Client, b any, dryRun bool, params any, path ...string) (Job, error) {
	if dryRun {
		return Job{}, invalid("DryRun", "starts no job: call the Preview method")
	}
	return post[Job](ctx, c, b, params, path...)
}

func preview(ctx context.Context, c *Client, b any, path ...string) (BatchPreview, error) {
	return post[BatchPreview](ctx, c, b, nil, path...)
}
