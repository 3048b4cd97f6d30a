package remote

import (
	"cmp"
	"context"
	"time"

	"github.com/spf13/cobra"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/obs/errorgroup"
	"jetmesh/internal/retry"
)

// A replay job ends before the handlers have run. These limits keep the wait for their outcomes short, because a
// subscription may be paused or far behind.
const (
	outcomesIdle    = 3 * time.Second // stop waiting after this long without a new outcome
	outcomesTimeout = 10 * time.Second
)

// awaitOutcomes returns a finished job's latest state once its replays have outcomes, or the wait is over.
func (c *adminCall) awaitOutcomes(job operate.Answer[client.Job]) operate.Answer[client.Job] {
	ctx, cancel := context.WithTimeout(c.ctx, outcomesTimeout)
	defer cancel()
	changed := time.Now()
	for b := retry.Start(50*time.Millisecond, 500*time.Millisecond); job.Value.Pending > 0 && time.Since(changed) < outcomesIdle; {
		b.Wait(ctx)
		next, err := operate.Call(ctx, func(ctx context.Context) (client.Job, error) { return c.GetJob(ctx, job.Value.Id) })
		if err != nil {
			break // give up waiting: the job's last known state shows which outcomes are pending
		}
		if next.Value.Pending != job.Value.Pending {
			changed = time.Now()
		}
		job = next
	}
	return job
}

func newJobsFailed(s *settings.Settings) *cobra.Command {
	var p paging
	cmd := &cobra.Command{Use: "failed ID", Short: "List the events or commands that failed again after a job replayed them", Args: settings.CheckArgs(cobra.ExactArgs(1))}
	withAPI(s, cmd, func(c *adminCall, args []string) error {
		ids, err := jobResource.ids(cmd, args)
		if err != nil {
			return err
		}
		return listing[client.FailedAgain]{
			plural: "failures",
			fetch: func(ctx context.Context, p paging) (any, error) {
				return c.ListFailedAgain(ctx, ids[0], client.ListFailedAgainParams{Limit: p.limit, Cursor: p.cursor})
			},
			header: []string{"ID", "STATUS NOW", "TYPE", "AGGREGATE", "SUBSCRIPTION", "ERROR"},
			shown:  []operate.Column{idColumn, operate.Cut("STATUS NOW", 20), typeColumn, aggregateColumn.Optional(1), operate.Cut("SUBSCRIPTION", 10).Optional(2), operate.Cut("ERROR", 14)},
			row: func(f client.FailedAgain) []any {
				return []any{cmp.Or(f.EventId, f.CommandId), groupStateCell(f.Status), f.Type, f.AggregateId, operate.Subscription(f.Subscription), operate.Clip(errorgroup.Gist(f.ErrorMessage), 60)}
			},
		}.run(c, p)
	})
	p.register(cmd)
	return cmd
}
