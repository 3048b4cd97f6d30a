package remote

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/text/quantity"
)

func newJobs(s *settings.Settings) *cobra.Command {
	get := (*client.Client).GetJob
	describe := func(_ *operate.Table, answer any) string {
		job := answer.(client.Job)
		state := string(job.State)
		if job.Stopping {
			state += " once its current step ends"
		}
		return fmt.Sprintf("is %s, %s of %s done", state, quantity.Number(job.Done), quantity.Number(job.Total))
	}
	cancel := action{name: "cancel", short: "Cancel jobs after their current step; finished work is not undone",
		do: func(ctx context.Context, c *client.Client, id string, a *actionFlags) (any, error) {
			return c.CancelJob(ctx, id, client.Action{Reason: a.reason}, client.CancelJobParams{IdempotencyKey: a.idempotencyKey(id)})
		},
		describe: describe}
	pause := action{name: "pause", short: "Pause jobs after their current step",
		do: func(ctx context.Context, c *client.Client, id string, a *actionFlags) (any, error) {
			return c.PauseJob(ctx, id, client.Action{Reason: a.reason}, client.PauseJobParams{IdempotencyKey: a.idempotencyKey(id)})
		},
		describe: describe}
	resume := action{name: "resume", short: "Resume paused jobs",
		do: func(ctx context.Context, c *client.Client, id string, a *actionFlags) (any, error) {
			return c.ResumeJob(ctx, id, client.Action{Reason: a.reason}, client.ResumeJobParams{IdempotencyKey: a.idempotencyKey(id)})
		},
		describe: describe}
	wait := &cobra.Command{Use: "wait ID", Short: "Wait for a job and show its progress; ctrl-C leaves the job running", Args: settings.CheckArgs(cobra.ExactArgs(1))}
	withAPI(s, wait, func(c *adminCall, args []string) error {
		ids, err := jobResource.ids(wait, args)
		if err != nil {
			return err
		}
		return c.waitForJob(ids[0])
	})
	cmd := newGroup(s, "jobs", "List, wait for, pause and cancel bulk jobs, and take skips back",
		newJobsList(s), newShow(s, jobResource, "Show jobs and their refused records", get, showJob), newJobsEvents(s), newJobsFailed(s), newJobsReplay(s),
		newAction(s, jobResource, cancel), newAction(s, jobResource, pause), newAction(s, jobResource, resume), wait)
	for _, c := range cmd.Commands() {
		if c.Name() != "ls" {
			c.ValidArgsFunction = completeJobs(s)
		}
	}
	return cmd
}

func newJobsList(s *settings.Settings) *cobra.Command {
	var p paging
	cmd := &cobra.Command{Use: "ls", Short: "List the latest jobs, newest first", Args: settings.CheckArgs(cobra.NoArgs)}
	withAPI(s, cmd, func(c *adminCall, _ []string) error {
		return listing[client.Job]{
			plural: "jobs",
			fetch: func(ctx context.Context, p paging) (any, error) {
				return c.ListJobs(ctx, client.ListJobsParams{Limit: p.limit, Cursor: p.cursor})
			},
			header: []string{"ID", "STATE", "CREATED", "KIND", "REPLAYED", "REFUSED", "TOTAL", "DONE", "BY", "FINISHED", "OUTBOX", "FILTER", "REASON"},
			piped:  []string{"ID", "KIND", "STATE", "DONE", "TOTAL", "REPLAYED", "REFUSED", "BY", "CREATED", "FINISHED"},
			shown: []operate.Column{idColumn, operate.Cut("STATE", 20), operate.Cut("KIND", 20), operate.Whole("DONE"), operate.Whole("REFUSED").Optional(3),
				operate.Cut("FILTER", 14).Optional(1), operate.Cut("BY", 8).Optional(2), outboxColumn.Optional(4), operate.Cut("REASON", 14).Optional(5), ageColumn},
			row: func(j client.Job) []any {
				r := c.report(j)
				state := operate.DualText{Terminal: r.Outcome(), Piped: string(j.State), Tone: r.Tone()} // scripts compare the API's state with "succeeded"
				done := operate.DualText{Terminal: fmt.Sprint(j.Done, "/", j.Total), Piped: fmt.Sprint(j.Done)}
				refused := operate.DualText{Terminal: unlessZero(r.RefusedCount), Piped: fmt.Sprint(j.RefusedCount)}
				return []any{j.Id, state, j.CreatedAt, r.Action(), j.Replayed, refused, j.Total, done, j.By, j.FinishedAt, j.Outbox, j.Selection, j.Reason}
			},
		}.run(c, p)
	})
	p.register(cmd)
	return cmd
}

func showJob(t *operate.Table, a operate.Answer[client.Job]) {
	j := t.ReportOn(a.Value)
	t.Field("id", j.Id)
	t.Field("kind", j.Action())
	t.Field("outbox", j.Outbox)
	t.Field("state", j.State)
	if result := j.Outcome(); result != string(j.State) {
		t.Field("result", result)
	}
	t.Field("done", fmt.Sprintf("%s of %s: %s %s, %s refused", quantity.Number(j.Done), quantity.Number(j.Total), quantity.Number(j.Replayed), j.Verb(), quantity.Number(j.RefusedCount)))
	t.Field("left out", j.Needless())
	if n := operate.FailedAgain(j.Job); n > 0 {
		t.Field("failed again", fmt.Sprintf("%s, of which %s still failing and not replayed since", quantity.Number(n), quantity.Number(j.FailedAgain)))
	}
	if j.Pending > 0 {
		t.Field("pending", quantity.Number(j.Pending))
	}
	t.Field("filter", j.Selection)
	if j.PerSecond > 0 {
		t.Field("per second", j.PerSecond)
	}
	t.Field("by", j.By)
	t.Field("reason", j.Reason)
	t.Field("created", j.CreatedAt)
	t.Field("updated", j.UpdatedAt)
	t.Field("finished", j.FinishedAt)
	for _, r := range j.Refused {
		t.Field("refused", r.Id+": "+r.Detail+" ("+r.Code+")")
	}
}
