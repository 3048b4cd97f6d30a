package operate

import (
	"strings"

	"jetmesh/admin/client"
)

// JobVerb returns the past participle for a kind of job, such as "replayed", "skipped" or "marked failed".
func JobVerb(kind client.JobKind) string {
	verb, _, _ := strings.Cut(string(kind), "-")
	if done := map[string]string{"skip": "skipped", "fail": "marked failed", "dispatch": "marked dispatched", "succeed": "marked succeeded", "discard": "removed", "erase": "erased"}[verb]; done != "" {
		return done
	}
	return "replayed"
}

// JobState describes a job's state for people. The API's state "succeeded" only means that the job ran to its end, so
// refusals, new failures and pending outcomes are reported instead.
func JobState(job client.Job) string {
	switch {
	case job.State != client.JobStateSucceeded:
		return string(job.State)
	case job.RefusedCount > 0 && job.Replayed == 0:
		return "all refused"
	case job.RefusedCount > 0:
		return "partly refused"
	case FailedAgain(job) > 0 && FailedAgain(job) >= job.Replayed:
		return "all failed again"
	case FailedAgain(job) > 0:
		return "some failed again"
	case job.Pending > 0:
		return "outcomes pending"
	}
	return string(job.State)
}

// FailedAgain returns how many records failed after the job replayed them. Admin servers before 0.3 count only the records
// that are still failing.
func FailedAgain(job client.Job) int { return max(job.FailedAgainTotal, job.FailedAgain) }

// JobCounts formats a job's results, such as "300 replayed, 0 refused, 20 failed again".
func JobCounts(job client.Job) string {
	verb := JobVerb(job.Kind)
	if job.Erasure != nil && job.Erasure.DryRun {
		verb = "searched"
	}
	text := Number(job.Replayed) + " " + verb + ", " + Number(job.RefusedCount) + " refused"
	if job.Undercounted {
		text = "at least " + text
	}
	if n := FailedAgain(job); n > 0 {
		text += ", " + Number(n) + " failed again"
	}
	if job.Pending > 0 {
		text += ", " + Number(job.Pending) + " pending"
	}
	return text
}

// JobError returns the error for a finished job that was cancelled or had refusals, and nil otherwise.
func JobError(job client.Job) error {
	done := Number(job.Replayed) + " of " + Number(job.Total) + " were " + JobVerb(job.Kind)
	var err *Error
	switch {
	case job.Undercounted:
		err = Partial("at least " + done + ", then the job's server died and the job was cancelled")
	case job.State == client.JobStateCancelled && job.Replayed > 0:
		err = Partial(done + ", then the job was cancelled")
	case job.State == client.JobStateCancelled:
		err = Failed("the job was cancelled, nothing was "+JobVerb(job.Kind), ExitFailed)
	case job.RefusedCount == 0:
		return nil
	case job.Replayed > 0:
		err = Partial(done + ", " + Number(job.RefusedCount) + " were refused")
	default:
		err = Failed("all "+Number(job.RefusedCount)+" were refused", ExitConflict)
	}
	err.Target = "job " + job.Id
	return err
}
