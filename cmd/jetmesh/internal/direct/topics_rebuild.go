package direct

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/mesh"
	"jetmesh/outbox/topics"
)

func newTopicsRebuild(s *settings.Settings) *cobra.Command {
	var c topicChange
	var opts topics.RebuildOptions
	var fromText string
	cmd := &cobra.Command{Use: "rebuild CONSUMER --from oldest|now|TIME", Short: "Deliver a subscriber's published events again, in order", Args: settings.CheckArgs(cobra.ExactArgs(1)),
		Long: `Deliver all types that a consumer subscribes to again, in order, also to Once handlers.

The command pauses the consumer's subscription and waits for its handlers. Then it waits until
every outbox has skipped the consumer's unsettled copies. It leaves the subscription paused:
empty the read model, then run jetmesh subs resume.

Exit code 5: events after the start were purged, and nothing was changed. 6: handlers or outboxes
did not answer in time. Until the subscription is resumed, the same command continues the same
rebuild. On a terminal it asks for confirmation.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			from, err := parseFromFlag(fromText)
			if err != nil {
				return err
			}
			return withTopics(s, cmd, func(ctx context.Context, op topics.Operator) error {
				if err := c.confirmOnTerminal(cmd, fmt.Sprintf("Pause %s, and deliver its published events again?", args[0])); err != nil {
					return err
				}
				var done topics.Rebuilt
				err := c.audited(ctx, op.Mesh, client.AuditEntry{Action: "rebuildSubscriber", Target: args[0]}, func() (err error) {
					done, err = op.Rebuild(ctx, args[0], from, opts)
					return err
				})
				if from != mesh.FromNow && !done.Start.IsZero() { // suggest an absolute time: a relative --from would move with each run
					fromText = done.Start.Format(time.RFC3339Nano)
				}
				again := "\nTo continue, run `jetmesh topics rebuild " + args[0] + " --from " + fromText + "`"
				switch {
				case err == nil:
					return c.print(cmd, done, rebuiltLines(done)...)
				case errors.Is(err, topics.ErrPurged):
					return operate.Conflict(err.Error() + " with --force")
				case errors.Is(err, topics.ErrUnfinished):
					return cmp.Or(c.print(cmd, done), error(operate.Partial(err.Error()+".\nSubscription "+done.Subscription+" stays paused."+again)))
				case ctx.Err() != nil:
					return operate.Interrupted("interrupted: the subscription may be paused." + again)
				}
				return err
			})
		}}
	c.register(cmd)
	addFromFlag(cmd, &fromText)
	cmd.Flags().BoolVar(&opts.Force, "force", false, "rebuild even if events after the start were purged")
	cmd.Flags().DurationVar(&opts.Wait, "wait", 2*time.Minute, "how long to wait for handlers and outboxes")
	settings.CommandLineOnly(cmd, "force", "wait")
	return cmd
}

func rebuiltLines(done topics.Rebuilt) []string {
	lines := []string{fmt.Sprintf("%s will get %s again from %s (run %d)", done.Consumer, strings.Join(done.Types, ", "), startText(done.Start), done.Run)}
	return append(append(lines, purgeWarnings(done.Purged)...),
		fmt.Sprintf("Subscription %s is paused, and none of its handlers runs. Next:", done.Subscription),
		"  1. Empty its read model.",
		"  2. jetmesh subs resume "+done.Subscription)
}
