//go:build unix

package drill

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/rs/zerolog"

	"jetmesh/admin"
	"jetmesh/admin/client"
	"jetmesh/internal/lab/drill/workload"
	"jetmesh/internal/retry"
)

const (
	jobInterval = 2 * time.Second
	jobTimeout  = time.Minute
)

// JobCounts counts the bulk jobs that the drill saw finish, and the events that they replayed.
type JobCounts struct{ Finished, Replayed int }

// runJobs has each admin server repeatedly replay the failed events of workload.Replayed and
// workload.HoldingSubscriber, until stop is called.
func (d *drill) runJobs(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var all sync.WaitGroup
	for _, name := range admins {
		all.Go(func() {
			// Ignore errors: faults fail requests, and a wipe loses tokens and jobs. The next job replays the remaining
			// events.
			for ; ctx.Err() == nil; retry.Sleep(ctx, jobInterval) {
				c, err := d.login(ctx, name)
				if err != nil {
					continue
				}
				for ; err == nil; retry.Sleep(ctx, jobInterval) {
					err = d.runJob(ctx, c, name)
				}
				c.Close()
			}
		})
	}
	return func() { cancel(); all.Wait() }
}

// login creates a token, and returns a client for the named admin server.
func (d *drill) login(ctx context.Context, process string) (*client.Client, error) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	_, token, err := admin.NewTokens(d.servers.mesh, zerolog.Nop()).Create(ctx, "drill", []string{"*"}, 24*time.Hour)
	if err != nil {
		return nil, err
	}
	return client.New(client.Config{URL: "http://" + d.adminAddresses[process], Token: token, Timeout: 10 * time.Second})
}

// rowRemovals counts the faults that remove outbox rows. A failover loses the latest copies of published events.
func (d *drill) rowRemovals() int64 { return d.truncated.Load() + d.lostPrimaries.Load() }

// runJob runs one replay job and checks its result.
func (d *drill) runJob(ctx context.Context, c *client.Client, process string) error {
	ctx, cancel := context.WithTimeout(ctx, jobTimeout)
	defer cancel()
	removals := d.rowRemovals()
	job, err := c.ReplayEvents(ctx, client.EventReplayBatch{Filter: &client.EventFilter{Consumer: client.Values{workload.Replayed, workload.HoldingSubscriber}}, Reason: "drill"})
	if err == nil {
		job, err = c.Wait(ctx, job.Id, nil)
	}
	if err != nil {
		return err
	}
	// A job may refuse an event that an earlier job replayed, but only a removal of rows explains not_found.
	for _, r := range job.Refused {
		if r.Code == "not_found" && d.rowRemovals() == removals {
			d.addFinding(Finding{Rule: "job", EventID: r.Id, Text: fmt.Sprintf("was not found by job %s of %s, which had selected it", job.Id, process)})
			break
		}
	}
	if job.Replayed+job.RefusedCount != job.Total {
		d.addFinding(Finding{Rule: "job", Text: fmt.Sprintf("job %s of %s is %s, with %d replayed and %d refused of %d",
			job.Id, process, job.State, job.Replayed, job.RefusedCount, job.Total)})
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.jobs.Finished++
	d.jobs.Replayed += job.Replayed
	return nil
}

// checkJobs waits for all jobs to end, including jobs that runJob stopped waiting for.
func (d *drill) checkJobs(ctx context.Context) error {
	for _, name := range admins {
		err := d.checkJobsFinished(ctx, name)
		for began := time.Now(); err != nil && ctx.Err() == nil && time.Since(began) < jobTimeout; err = d.checkJobsFinished(ctx, name) {
			retry.Sleep(ctx, time.Second)
		}
		if err != nil {
			d.addFinding(Finding{Rule: "job", Text: fmt.Sprintf("%s: %v", name, err)})
		}
	}
	return ctx.Err()
}

// checkJobsFinished returns an error if the admin server lists a job that has not ended.
func (d *drill) checkJobsFinished(ctx context.Context, process string) error {
	c, err := d.login(ctx, process)
	if err != nil {
		return err
	}
	defer c.Close()
	for job, err := range c.Jobs(ctx) {
		if err != nil {
			return err
		}
		if job.FinishedAt.IsZero() {
			return fmt.Errorf("job %s is still %s, at %d of %d", job.Id, job.State, job.Done, job.Total)
		}
	}
	return nil
}
