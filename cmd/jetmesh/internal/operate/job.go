package operate

import (
	"strings"

	"jetmesh/admin/client"
)

// Done is the past participle for a kind of job: replayed, skipped, marked failed.
func Done(kind client.JobKind) string {
	verb, _, _ := strings.Cut(string(kind), "-")
	if done := map[string]string{"skip": "skipped", "fail": "marked failed", "dispatch": "marked dispatched", "succeed": "marked succeeded", "discard": "removed"}[verb]; done != "" {
		return done
	}
	return "replayed"
}

// State is a job's state for people. The state succeeded only means that a job ran to its end, so refusals take its place.
func State(job client.Job) string {
	switch {
	case job.State != client.JobStateSucceeded || job.RefusedCount == 0:
		return string(job.State)
	case job.Replayed == 0:
		return "all refused"
	}
	return "partly refused"
}

// Verdict is the error of a job that has ended, nil if everything was done.
func Verdict(job client.Job) error {
	done := Number(job.Replayed) + " of " + Number(job.Total) + " were " + Done(job.Kind)
	var err *Error
	switch {
	case job.State == client.JobStateCancelled && job.Replayed > 0:
		err = Partial(done + ", then the job was cancelled")
	case job.State == client.JobStateCancelled:
		err = Failed("the job was cancelled, nothing was "+Done(job.Kind), ExitFailed)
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
