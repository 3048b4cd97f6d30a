package direct

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/operator"
	"jetmesh/internal/operator/topics"
	"jetmesh/internal/text/quantity"
	"jetmesh/mesh"
)

func newSubsGiveUp(s *settings.Settings) *cobra.Command {
	var u operator.Unwanted
	var before operate.TimeFlag
	var yes, dry bool
	cmd := &cobra.Command{Use: "give-up SUBSCRIBER", Short: "Skip all that a subscriber has not handled, and show which types are still written", Args: settings.CheckArgs(cobra.ExactArgs(1)),
		Long: `Skip all events that a subscriber has not handled, and show which types are still written for it.

Run it for each outbox that writes for the subscriber, and again when the last writer is gone. Then
remove the subscriber with jetmesh subs rm. Skipped events can be replayed as long as their rows last.
Scheduled events are cancelled permanently.

Without --before it also unsubscribes it from published types, in the whole mesh.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			u.Consumer = args[0]
			u.Before = before.Time
			return withOperator(s, cmd, func(ctx context.Context, op operator.Operator) error {
				types, err := op.WrittenTypes(ctx, u)
				if err != nil {
					return err
				}
				defer nameOtherOutboxes(ctx, cmd.ErrOrStderr(), op, "Repeat the command in each that writes for "+u.Consumer+".")
				subscribed, err := subscribedTypes(ctx, op, u)
				if err != nil {
					return err
				}
				if len(types) == 0 && len(subscribed) == 0 {
					return operate.NotFound(fmt.Sprintf("this outbox has no event for subscriber %.80q: check the name and --database-url", u.Consumer))
				}
				waiting := int64(0)
				table := operate.NewTable(cmd.OutOrStdout(), "TYPE", "EVENTS", "TO SKIP", "LAST WRITTEN")
				for _, t := range types {
					waiting += t.ToSkip
					table.Row(t.Type, fmt.Sprint(t.Events), fmt.Sprint(t.ToSkip), t.LastWritten)
				}
				question := fmt.Sprintf("Skip %s of subscriber %s?", quantity.Of(waiting, "event"), u.Consumer)
				err = table.Flush()
				if len(subscribed) > 0 {
					question = fmt.Sprintf("Unsubscribe %s in all outboxes, and skip %s?", u.Consumer, quantity.Of(waiting, "event"))
					err = cmp.Or(err, printLines(cmd.OutOrStdout(), u.Consumer+" subscribes to "+strings.Join(subscribed, ", ")))
				}
				if err != nil || dry || waiting == 0 && len(subscribed) == 0 {
					return err
				}
				if !yes {
					if err := confirm(cmd, question); err != nil {
						return err
					}
				}
				var done operator.GivenUp
				err = auditedIfPossible(ctx, cmd, op.Mesh, client.AuditEntry{Action: "giveUpConsumer", Target: u.Consumer}, func() (err error) {
					done, err = op.GiveUp(ctx, u, operator.Action{By: "jetmesh subs give-up", Reason: "the consumer was given up"})
					return err
				})
				fmt.Fprintf(cmd.OutOrStdout(), "%s skipped, %d of them only in Postgres; %s cancelled\n",
					quantity.Of(done.Published+done.Unpublished, "event"), done.Unpublished, quantity.Of(done.Cancelled, "scheduled event"))
				if done.Unsubscribed > 0 {
					fmt.Fprintf(cmd.OutOrStdout(), "%s is unsubscribed from %s\n", u.Consumer, quantity.Grouped(int(done.Unsubscribed), "type"))
				}
				return err
			})
		}}
	cmd.Flags().StringSliceVar(&u.Types, "type", nil, "only events of these types")
	cmd.Flags().Var(&before, "before", "only events written before: 2026-01-31T08:00:00Z, or 7d ago")
	cmd.Flags().BoolVar(&dry, "dry-run", false, "only show the types")
	cmd.Flags().BoolVar(&yes, "yes", false, "do not ask for confirmation")
	settings.CommandLineOnly(cmd, "type", "before", "dry-run", "yes")
	settings.CheckEmpty(cmd, "type")
	return cmd
}

// subscribedTypes returns the published types from which giving up would unsubscribe the consumer.
func subscribedTypes(ctx context.Context, op operator.Operator, u operator.Unwanted) ([]string, error) {
	types, err := topics.Operator{Mesh: op.Mesh}.TypesOf(ctx, u.Consumer)
	if !u.Before.IsZero() || errors.As(err, new(*mesh.FieldError)) { // an invalid consumer name cannot have subscriptions
		return nil, nil
	}
	return slices.DeleteFunc(types, func(t string) bool { return len(u.Types) > 0 && !slices.Contains(u.Types, t) }), err
}
