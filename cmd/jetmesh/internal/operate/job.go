package operate

import (
	"cmp"
	"io"
	"slices"
	"strings"

	"jetmesh/admin/client"
	"jetmesh/internal/text/quantity"
)

// A JobReport describes a job in words.
type JobReport struct {
	client.Job
	terminal bool
}

// ReportOn words a job for w. A terminal does not get the events that were already handled as refusals.
func ReportOn(w io.Writer, job client.Job) JobReport {
	r := JobReport{Job: job, terminal: Width(w) > 0}
	if !r.terminal {
		r.AlreadyHandled = 0
	}
	if r.AlreadyHandled > 0 {
		r.RefusedCount -= r.AlreadyHandled
		r.Refused = slices.DeleteFunc(slices.Clone(r.Refused), func(refusal client.Refusal) bool {
			return refusal.Code == client.CodeTransition && slices.Contains([]string{"dispatched", "succeeded"}, refusal.Status)
		})
	}
	return r
}

// ReportOn words a job for the table's output.
func (t *Table) ReportOn(job client.Job) JobReport { return ReportOn(t.w, job) }

// Tone is red if the job has ended, and records that it replayed are failing again.
func (r JobReport) Tone() Tone {
	if r.State == client.JobStateSucceeded && r.FailedAgain > 0 {
		return Red
	}
	return Plain
}

// Verb returns the past participle for the kind of job, such as "replayed", "skipped" or "marked failed".
func (r JobReport) Verb() string {
	verb, _, _ := strings.Cut(string(r.Kind), "-")
	switch {
	case r.terminal && (verb == "dispatch" || verb == "succeed"):
		return "marked handled"
	case r.terminal && r.Kind == client.ReplayWebhooks:
		return "resent"
	}
	return cmp.Or(map[string]string{"skip": "skipped", "fail": "marked failed", "dispatch": "marked dispatched", "succeed": "marked succeeded", "discard": "removed", "erase": "erased"}[verb], "replayed")
}

// Action names the kind of job as the command that starts it does, such as "mark-handled-events".
func (r JobReport) Action() string {
	if !r.terminal {
		return string(r.Kind)
	}
	return strings.NewReplacer("dispatch-", "mark-handled-", "succeed-", "mark-handled-", string(client.ReplayWebhooks), "resend-webhooks").Replace(string(r.Kind))
}

// Outcome describes the job's state. The API's state "succeeded" only means that the job ran to its end, so refusals,
// new failures and pending outcomes are reported instead.
func (r JobReport) Outcome() string {
	switch {
	case r.Stopping && r.State == client.JobStatePaused:
		return "pausing"
	case r.Stopping:
		return "cancelling"
	case r.State != client.JobStateSucceeded:
		return string(r.State)
	case r.RefusedCount > 0 && r.Replayed+r.AlreadyHandled == 0:
		return "all refused"
	case r.RefusedCount > 0:
		return "partly refused"
	case FailedAgain(r.Job) > 0 && FailedAgain(r.Job) >= r.Replayed:
		return "all failed again"
	case FailedAgain(r.Job) > 0:
		return "some failed again"
	case r.Pending > 0 && r.terminal:
		return "waiting for handlers"
	case r.Pending > 0:
		return "outcomes pending"
	}
	return string(r.State)
}

// FailedAgain returns how many records failed after the job replayed them. The two counts come from different views,
// so the total may lag behind.
func FailedAgain(job client.Job) int { return max(job.FailedAgainTotal, job.FailedAgain) }

// Counts formats the job's results, such as "300 replayed, 0 refused, 20 failed again".
func (r JobReport) Counts() string {
	verb := r.Verb()
	if r.Erasure != nil && r.Erasure.DryRun {
		verb = "searched"
	}
	text := quantity.Number(r.Replayed) + " " + verb + ", " + quantity.Number(r.RefusedCount) + " refused"
	if r.Undercounted {
		text = "at least " + text
	}
	if n := FailedAgain(r.Job); n > 0 {
		text += ", " + quantity.Number(n) + " failed again"
	}
	if r.Pending > 0 {
		text += ", " + quantity.Number(r.Pending) + " " + r.pendingWord()
	}
	if r.AlreadyHandled > 0 {
		text += "; " + r.Needless()
	}
	return text
}

// pendingWord describes the replayed records that have no outcome so far.
func (r JobReport) pendingWord() string {
	if r.terminal {
		return "not handled yet"
	}
	return "pending"
}

// Needless describes the events that were already handled, or returns "".
func (r JobReport) Needless() string {
	if r.AlreadyHandled == 0 {
		return ""
	}
	return quantity.GroupedPhrase(r.AlreadyHandled, "event was", "events were") + " already handled and needed no replay"
}

// Err returns the error for a finished job that was cancelled or had refusals, and nil otherwise. Its exit code is the
// same for a terminal and a pipe, so events that were already handled count as refusals.
func (r JobReport) Err() error {
	were := func(n int) string {
		if n == 1 && r.terminal {
			return " was "
		}
		return " were "
	}
	done := quantity.Number(r.Replayed) + " of " + quantity.Number(r.Total) + were(r.Replayed) + r.Verb()
	var rest []string
	if r.AlreadyHandled > 0 {
		rest = append(rest, quantity.Number(r.AlreadyHandled)+" needed no replay")
	}
	if r.RefusedCount > 0 {
		rest = append(rest, quantity.Number(r.RefusedCount)+were(r.RefusedCount)+"refused")
	}
	var err *Error
	switch {
	case r.Undercounted:
		err = Partial("at least " + done + ", then the job's server died and the job was cancelled")
	case r.State == client.JobStateCancelled && r.Replayed > 0:
		err = Partial(done + ", then the job was cancelled")
	case r.State == client.JobStateCancelled:
		err = Failed("the job was cancelled, nothing was "+r.Verb(), ExitFailed)
	case len(rest) == 0:
		return nil
	case r.Replayed > 0:
		err = Partial(done + ", " + strings.Join(rest, ", "))
	case r.terminal:
		err = Failed("nothing was "+r.Verb()+": "+strings.Join(rest, ", "), ExitConflict)
	default:
		err = Failed("all "+rest[0], ExitConflict)
	}
	err.Target = "job " + r.Id
	return err
}
