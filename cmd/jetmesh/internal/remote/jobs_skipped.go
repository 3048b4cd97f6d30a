package remote

import (
	"context"
	"slices"

	"github.com/spf13/cobra"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/cmd/jetmesh/internal/settings"
)

// enterOutboxOfJob sends the command's further requests to the outbox of the job in args, and returns the job's id.
func (c *adminCall) enterOutboxOfJob(args []string) (string, error) {
	ids, err := jobResource.ids(c.cmd, args)
	if err != nil {
		return "", err
	}
	job, err := operate.Call(c.ctx, func(ctx context.Context) (client.Job, error) { return c.GetJob(withoutLink(ctx), ids[0]) })
	if err != nil {
		return "", operate.WithTarget("job "+ids[0], err)
	}
	if slices.Contains(outboxNames(c.otherOutboxes()), job.Value.Outbox) {
		c.ctx = client.WithOutbox(c.ctx, job.Value.Outbox)
	}
	return ids[0], nil
}

func newJobsEvents(s *settings.Settings) *cobra.Command {
	var p paging
	cmd := &cobra.Command{Use: "events ID", Short: "List the events that a job has skipped, oldest first", Args: settings.CheckArgs(cobra.ExactArgs(1))}
	withAPI(s, cmd, func(c *adminCall, args []string) error {
		id, err := c.enterOutboxOfJob(args)
		if err != nil {
			return err
		}
		var last client.JobEventPage
		err = listing[client.JobEvent]{
			plural: "events",
			fetch: func(ctx context.Context, p paging) (_ any, err error) {
				last, err = c.ListJobEvents(ctx, id, client.ListJobEventsParams{Limit: p.limit, Cursor: p.cursor})
				return last, err
			},
			header: []string{"ID", "STATE NOW", "TYPE", "AGGREGATE", "SUBSCRIBER"},
			shown:  []operate.Column{idColumn, operate.Cut("STATE NOW", 20), typeColumn, aggregateColumn, operate.Cut("SUBSCRIBER", 10)},
			row: func(e client.JobEvent) []any {
				return []any{e.Id, string(e.State), e.EventType, aggregateCell(e.AggregateType, e.AggregateId), e.Consumer}
			},
		}.run(c, p)
		if last.Warning != "" {
			c.printWrappedHint(last.Warning)
		}
		return err
	})
	p.register(cmd)
	return cmd
}

func newJobsReplay(s *settings.Settings) *cobra.Command {
	var bulk bulkFlags
	flags := actionFlags{hasReset: true}
	const short = "Take a bulk skip back: replay exactly the events that the job has skipped"
	cmd := &cobra.Command{Use: "replay ID", Short: short, Args: settings.CheckArgs(cobra.ExactArgs(1)), Long: short + `.

This works for 7 days after the job has ended. An event that somebody has acted on since is refused. The command shows the count and asks first; --yes skips the question and is required without a terminal.`}
	withAPI(s, cmd, func(c *adminCall, args []string) error {
		id, err := c.enterOutboxOfJob(args)
		if err != nil {
			return err
		}
		keyGiven := flags.key != ""
		if err := flags.prepare(1); err != nil {
			return err
		}
		batchOf := batchAction((*client.Client).PreviewReplayEvents, (*client.Client).ReplayEvents, func(r *bulkRequest) client.EventReplayBatch {
			body := client.EventReplayBatch{Preview: r.preview, Reason: r.reason, PerSecond: r.perSecond, ResetRetries: r.resetRetries, LeaveOutOvertaken: r.leaveOutOvertaken}
			if r.preview == "" {
				body.Job = id
			}
			return body
		})
		request := bulkRequest{actionFlags: &flags, perSecond: bulk.perSecond, leaveOutOvertaken: bulk.leaveOutOvertaken}
		return c.runBatch(eventResource, verbReplay, batchOf(c.Client, request), bulk, flags.key, keyGiven)
	})
	flags.register(cmd)
	bulk.register(cmd, verbReplay)
	bulk.registerLeaveOutOvertaken(cmd)
	return cmd
}

// hintAtTakingBack follows a job that has skipped events. A pipe gets no more than it did.
func (c *adminCall) hintAtTakingBack(job *client.Job) {
	if c.terminal() && job.Kind == client.SkipEvents && job.Replayed > 0 {
		c.printHint("To take this skip back: jetmesh jobs replay %s", job.Id)
	}
}

func (c *adminCall) printWrappedHint(text string) {
	c.printHint("%s", operate.Wrap(operate.Printable(text), 2, operate.Width(c.errs)))
}
