package direct

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/cmd/jetmesh/internal/remote"
	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/engine"
	"jetmesh/internal/operator"
	"jetmesh/internal/text/quantity"
	"jetmesh/mesh"
)

func newSubsMove(s *settings.Settings) *cobra.Command {
	var mv mesh.Move
	var opts operator.MoveOptions
	var inbox, toInbox string
	var outboxes []string
	cmd := &cobra.Command{Use: "move FROM TO", Short: "Give subscribers to other handlers: rename, split, merge, or move to another service",
		Args: settings.CheckArgs(cobra.ExactArgs(2)), ValidArgsFunction: remote.CompleteSubscriptions(s),
		Long: `Give subscribers to other handlers: rename, split, merge, or move to another service.

FROM and TO are each a Subscription.Name, as jetmesh subs ls shows it.

Run it while the old processes work, then deploy the new code. It pauses FROM and TO, waits for
running handlers, and moves the position, the failure records and the inbox notes. TO gets every
event that is not handled or skipped, and no other. After an error, run the same command again.

A subscriber with transactional handlers is bound to one database. To bind it to another, give its
name twice, and --to-inbox-url. If the former database is gone for good, add --no-inbox.

A database is given as URL, URL#SCHEMA or #SCHEMA.`,
		Example: `  jetmesh subs move mail mailer                          # rename; a merge if mailer exists
  jetmesh subs move shop billing --subscribers invoices  # split
  jetmesh subs move mail mailer --to-inbox-url "$MAILER_DATABASE_URL"
  jetmesh subs move mail mail --to-inbox-url "$NEW_DATABASE_URL"`,
		RunE: func(cmd *cobra.Command, args []string) error {
			mv.From = args[0]
			mv.To = args[1]
			if opts.NoInbox && (inbox != "" || toInbox != "" && mv.From != mv.To) {
				return settings.NewUsageError(errors.New("--no-inbox contradicts --inbox-url and --to-inbox-url: leave one out"))
			}
			if cmd.Flags().Changed("subscribers") && len(mv.Consumers) == 0 {
				return settings.NewUsageError(errors.New("--subscribers is empty: name some, or leave it out to move all"))
			}
			return withOperator(s, cmd, func(ctx context.Context, op operator.Operator) error {
				var dbs extraDatabases
				defer dbs.close()
				opts.Inbox = dbs.open(ctx, s, "--inbox-url", inbox)
				opts.ToInbox = dbs.open(ctx, s, "--to-inbox-url", toInbox)
				for _, url := range outboxes {
					opts.Outboxes = append(opts.Outboxes, dbs.open(ctx, s, "--outbox-url", url))
				}
				if dbs.err != nil {
					return dbs.err
				}
				var done operator.Moved
				err := auditedIfPossible(ctx, cmd, op.Mesh, client.AuditEntry{Action: "moveSubscription", Target: mv.From, TargetName: mv.From + " to " + mv.To}, func() (err error) {
					done, err = op.Move(ctx, mv, opts)
					return err
				})
				switch consumers := strings.Join(done.Consumers, ", "); {
				case err != nil:
				case mv.From == mv.To:
					_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s is now bound to the database of --to-inbox-url: %s copied\n"+
						"its processes there take the events, and those on other databases wait\n", mv.To, quantity.Of(done.Notes, "inbox note"))
				case done.Already:
					_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s owns %s already: nothing to do\n", mv.To, consumers)
				default:
					out := cmd.OutOrStdout()
					_, err = fmt.Fprintf(out, "%s now owns %s: %s copied, %s to be delivered again\n"+
						"next: deploy the code that handles %[2]s in subscription %[1]s: set Subscription.Name, and rename no %[5]s\n",
						mv.To, consumers, quantity.Of(done.Notes, "inbox note"), quantity.Of(done.Unsettled, operate.Word(out, "event", "unsettled event")), operate.Word(out, "subscriber", "consumer"))
				}
				return err
			})
		}}
	flags := cmd.Flags()
	flags.StringSliceVar(&mv.Consumers, "subscribers", nil, "subscribers to move, comma-separated (default: all)")
	flags.StringVar(&inbox, "inbox-url", "", "database of FROM's transactional handlers (default: --database-url)")
	flags.StringVar(&toInbox, "to-inbox-url", "", "database of TO's transactional handlers (default: that of FROM)")
	flags.BoolVar(&opts.NoInbox, "no-inbox", false, "the handlers are not transactional, and have no inbox; or their former database is gone")
	flags.StringArrayVar(&outboxes, "outbox-url", nil, "another database that writes events for FROM or TO; may be repeated")
	flags.DurationVar(&mv.Wait, "wait", 2*time.Minute, "how long to wait for running handlers")
	settings.CommandLineOnly(cmd, "subscribers", "inbox-url", "to-inbox-url", "no-inbox", "outbox-url", "wait")
	return cmd
}

func newSubsSet(s *settings.Settings) *cobra.Command {
	var to mesh.Settings
	var ordered, unordered bool
	var wait time.Duration
	cmd := &cobra.Command{Use: "set NAME [--ack-wait TIME] [--unordered|--ordered]", Short: "Change the AckWait or the order of a subscriber while it runs",
		Args: settings.CheckArgs(cobra.ExactArgs(1)), ValidArgsFunction: remote.CompleteSubscriptions(s),
		Long: `Change the AckWait or the order of a subscriber while it runs.

Its processes finish their handlers and continue with the new setting.
--unordered frees the events that wait behind an earlier one, without a deploy. Use it only
for independent jobs. The order that you set stays until the subscriber's code agrees with it.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			var now []string
			if to.AckWait != 0 {
				now = append(now, "has an AckWait of "+to.AckWait.String())
			}
			if cmd.Flags().Changed("unordered") {
				ordered = !unordered
			}
			if cmd.Flags().Changed("unordered") || cmd.Flags().Changed("ordered") {
				to.Ordered = &ordered
				now = append(now, map[bool]string{true: "is ordered", false: "is unordered"}[ordered])
			}
			if len(now) == 0 {
				return settings.NewUsageError(errors.New("which setting? Give --ack-wait, --unordered or --ordered"))
			}
			return withMeshAndExitCodes(s, cmd, func(ctx context.Context, m *mesh.Mesh) error {
				err := auditedIfPossible(ctx, cmd, m, client.AuditEntry{Action: "setSubscription", Target: args[0], TargetName: args[0] + ": it " + strings.Join(now, " and ")}, func() (err error) {
					return engine.Of(m).Registry.SetSubscription(ctx, args[0], to, wait)
				})
				if err != nil {
					return err
				}
				_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s %s %s\n", subscriberNoun(cmd), args[0], strings.Join(now, " and "))
				return err
			})
		}}
	cmd.Flags().DurationVar(&to.AckWait, "ack-wait", 0, "how long NATS waits for a silent process before it delivers again")
	cmd.Flags().BoolVar(&unordered, "unordered", false, "let no event wait for an earlier one of its aggregate")
	cmd.Flags().BoolVar(&ordered, "ordered", false, "handle the events of each aggregate in order again")
	cmd.MarkFlagsMutuallyExclusive("unordered", "ordered")
	cmd.Flags().DurationVar(&wait, "wait", 2*time.Minute, "how long to wait for running handlers")
	settings.CommandLineOnly(cmd, "ack-wait", "unordered", "ordered", "wait")
	return cmd
}
