package client

import (
	"context"
	"iter"
	"time"

	"jetmesh/internal/retry"
)

const (
	jobsPath        = "jobs"
	maxPollInterval = time.Second // Wait backs off to this interval
)

// ListJobs returns a page of the latest jobs, newest first.
func (c *Client) ListJobs(ctx context.Context, p ...ListJobsParams) (JobPage, error) {
	return get[JobPage](ctx, c, p, jobsPath)
}

// Jobs iterates over all pages of [Client.ListJobs]. Limit sets the page size.
func (c *Client) Jobs(ctx context.Context, p ...ListJobsParams) iter.Seq2[Job, error] {
	return pages[Job](ctx, c, p, jobsPath)
}

// GetJob returns a job with its progress and its refused records.
func (c *Client) GetJob(ctx context.Context, id string) (Job, error) {
	return get[Job](ctx, c, nil, jobsPath, id)
}

// ListFailedAgain returns a page of the events or commands that failed after a job replayed them.
func (c *Client) ListFailedAgain(ctx context.Context, id string, p ...ListFailedAgainParams) (FailedAgainPage, error) {
	return get[FailedAgainPage](ctx, c, p, jobsPath, id, "failed-again")
}

// ListJobEvents returns a page of the events that a job has skipped. Ask the job's outbox.
func (c *Client) ListJobEvents(ctx context.Context, id string, p ...ListJobEventsParams) (JobEventPage, error) {
	return get[JobEventPage](ctx, c, p, jobsPath, id, "events")
}

// ListSkips returns the jobs that have skipped the events of a failure group. It needs the Fingerprint.
func (c *Client) ListSkips(ctx context.Context, p ...ListSkipsParams) (SkipList, error) {
	return get[SkipList](ctx, c, p, "failure-groups", "skips")
}

// CancelJob ends a job after its current step. Finished work is not undone.
func (c *Client) CancelJob(ctx context.Context, id string, a Action, p ...CancelJobParams) (Job, error) {
	return post[Job](ctx, c, a, p, jobsPath, id, "cancel")
}

// Wait polls a job until it has finished or was cancelled, and returns it. It keeps waiting while the job is paused. If
// progress is not nil, Wait calls it after each poll. Cancelling ctx ends the wait, but not the job.
func (c *Client) Wait(ctx context.Context, id string, progress func(Job)) (Job, error) {
	for b := retry.Start(50*time.Millisecond, maxPollInterval); ; {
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
		b.Wait(ctx)
		if ctx.Err() != nil {
			return job, newError(CodeInterrupted, "Interrupted", "interrupted; the job goes on", ctx.Err())
		}
	}
}

// PauseJob pauses a job after its current step, until [Client.ResumeJob].
func (c *Client) PauseJob(ctx context.Context, id string, a Action, p ...PauseJobParams) (Job, error) {
	return post[Job](ctx, c, a, p, jobsPath, id, "pause")
}

// ResumeJob resumes a paused job.
func (c *Client) ResumeJob(ctx context.Context, id string, a Action, p ...ResumeJobParams) (Job, error) {
	return post[Job](ctx, c, a, p, jobsPath, id, "resume")
}

// startBatch starts a batch job. It rejects a dry run, which would return no job.
func startBatch(ctx context.Context, c *Client, b any, dryRun bool, params any, path ...string) (Job, error) {
	if dryRun {
		return Job{}, invalidArgument("DryRun", "starts no job: call the Preview method")
	}
	return post[Job](ctx, c, b, params, path...)
}

func preview(ctx context.Context, c *Client, b any, path ...string) (BatchPreview, error) {
	return post[BatchPreview](ctx, c, b, nil, path...)
}
