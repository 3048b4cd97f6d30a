package direct

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/flows/flowstate"
	"jetmesh/internal/operator/topics"
	"jetmesh/mesh"
)

const skippedRunAgain = "A rebuild also runs the events that were skipped, such as those of a bad import. " +
	"If there are any, first publish a correcting event, or run `jetmesh erase` on each aggregate that has only wrong events."

func newTopicsRebuild(s *settings.Settings) *cobra.Command {
	var c topicChange
	var opts topics.RebuildOptions
	var fromText string
	var cancel bool
	cmd := &cobra.Command{Use: "rebuild SUBSCRIBER --from oldest|now|TIME", Short: "Deliver a subscriber's published events again", Args: settings.CheckArgs(cobra.ExactArgs(1)),
		Long: `Deliver all types that a subscriber takes again, also to handlers with an inbox. Each outbox
keeps its own order.

With --reset, the subscriber's outbox.OnReset empties its read model, and nothing else is to do.
The command first counts what would be lost or repeated, and then needs --force.
--cancel calls off a reset that has not emptied the read model yet.

Without it, the command pauses the subscriber and waits for its handlers and for every
outbox. Then empty the read model, and run jetmesh subs resume.

If handlers or outboxes do not answer in time, it exits with 6, and the same command
continues the same rebuild. On a terminal it asks for confirmation.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if cancel {
				return cancelReset(s, cmd, c, args[0])
			}
			from, err := parseFromFlag(fromText)
			if err != nil {
				return err
			}
			return withTopics(s, cmd, func(ctx context.Context, op topics.Operator) error {
				first, flag := "Pause", ""
				if opts.Reset {
					first = "Empty the read model of"
					flag = " --reset"
				}
				question := fmt.Sprintf("%s %s, and deliver its published events again?", first, args[0])
				if from != mesh.FromNow {
					question = operate.Wrap(skippedRunAgain, 0, operate.Width(cmd.ErrOrStderr())) + "\n" + question
				}
				if err := c.confirmOnTerminal(cmd, question); err != nil {
					return err
				}
				var done topics.Rebuilt
				err := audited(ctx, cmd, op.Mesh, client.AuditEntry{Action: "rebuildSubscriber", Target: args[0]}, func() (err error) {
					done, err = op.Rebuild(ctx, args[0], from, opts)
					return err
				})
				if done.Done && err != nil { // a failure would make the operator repeat a finished rebuild
					fmt.Fprintf(cmd.ErrOrStderr(), "warning: the audit log lacks the end of this rebuild: %v\n", err)
					err = nil
				}
				if from != mesh.FromNow && !done.Start.IsZero() { // suggest an absolute time: a relative --from would move with each run
					fromText = done.Start.Format(time.RFC3339Nano)
				}
				again := " To continue, run `jetmesh topics rebuild " + args[0] + " --from " + fromText + flag + "`"
				if opts.Reset {
					again += ". To call it off, run `jetmesh topics rebuild " + args[0] + " --cancel`"
				}
				switch {
				case err == nil:
					return c.print(cmd, done, rebuiltLines(done)...)
				case errors.Is(err, topics.ErrPurged):
					return operate.Conflict(err.Error() + " with --force")
				case errors.Is(err, topics.ErrUnsafe):
					return cmp.Or(c.print(cmd, done, warningLines(done)...), error(operate.Conflict("nothing was changed: to accept this, give --force")))
				case errors.Is(err, topics.ErrUnfinished) && opts.Reset:
					return cmp.Or(c.print(cmd, done), error(operate.Partial(err.Error()+"."+again)))
				case errors.Is(err, topics.ErrUnfinished):
					return cmp.Or(c.print(cmd, done), error(operate.Partial(err.Error()+". Subscriber "+done.Subscription+" stays paused."+again)))
				case ctx.Err() != nil:
					return operate.Interrupted("interrupted: the rebuild may have begun." + again)
				}
				return err
			})
		}}
	c.register(cmd)
	addFromFlag(cmd, &fromText)
	cmd.Flags().BoolVar(&opts.Reset, "reset", false, "let the subscriber's code empty its read model, and pause nothing")
	cmd.Flags().BoolVar(&opts.Force, "force", false, "rebuild even if events after the start were purged; with --reset, in spite of all warnings")
	cmd.Flags().DurationVar(&opts.Wait, "wait", 2*time.Minute, "how long to wait for handlers and outboxes")
	cmd.Flags().BoolVar(&cancel, "cancel", false, "call off a reset that has not emptied the read model yet")
	settings.CommandLineOnly(cmd, "reset", "force", "wait", "cancel")
	return cmd
}

func cancelReset(s *settings.Settings, cmd *cobra.Command, c topicChange, consumer string) error {
	return withTopics(s, cmd, func(ctx context.Context, op topics.Operator) error {
		entry := client.AuditEntry{Action: "cancelReset", Target: consumer}
		if err := audited(ctx, cmd, op.Mesh, entry, func() error { return op.CancelReset(ctx, consumer) }); err != nil {
			return err
		}
		return c.print(cmd, map[string]any{"consumer": consumer, "cancelled": true}, "the reset of "+consumer+" is called off, and its read model was not emptied")
	})
}

func rebuiltLines(done topics.Rebuilt) []string {
	const progress = "`jetmesh topics ls` shows how far it is."
	lines := []string{fmt.Sprintf("%s will get %s again from %s (run %d)", done.Consumer, strings.Join(done.Types, ", "), startText(done.Start), done.Run)}
	switch {
	case done.Emptied:
		return slices.Concat(lines, warningLines(done), []string{"Its read model fills again. " + progress})
	case done.Reset:
		return append(warningLines(done), fmt.Sprintf("That reset began run %d of %s. %s", done.Run, done.Consumer, progress))
	}
	empty := "  1. Empty its read model."
	if flowstate.IsConsumer(done.Consumer) {
		empty = "  1. If it runs flows, empty nothing: they ignore the events that they have had. Otherwise empty its read model."
	}
	return append(slices.Concat(lines, purgeWarnings(done.Purged), warningLines(done)),
		fmt.Sprintf("Subscription %s is paused, and none of its handlers runs. Next:", done.Subscription),
		empty,
		"  2. jetmesh subs resume "+done.Subscription)
}

func warningLines(done topics.Rebuilt) (lines []string) {
	for _, warning := range done.Warnings {
		lines = append(lines, "Warning: "+operate.Printable(warning))
	}
	return lines
}
