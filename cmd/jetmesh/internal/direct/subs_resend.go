package direct

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/engine"
	"jetmesh/internal/operator"
	"jetmesh/internal/text/quantity"
)

func newSubsResend(s *settings.Settings) *cobra.Command {
	opts := operator.RefillOptions{CountIgnored: true}
	var consumer, from, to, inbox string
	var owner bool
	cmd := &cobra.Command{Use: "resend NAME --subscriber S --from TIME [--to TIME]", Short: "Send a subscriber's events again from the outbox, to a tap or to its handlers", Args: settings.CheckArgs(cobra.ExactArgs(1)),
		Long: `Send a subscriber's events again from the outbox, to a tap or to its handlers.

NAME, as jetmesh subs ls shows it, gets the events that were written before --to and sent at --from
or later. It also gets those that were sent earlier, if it has handled them since --from. Nobody else
gets them. If NAME is ordered, it gets them after newer events: its handler can tell them apart by
Delivery.Sequence.

For a tap, --subscriber is the one that it listens to. The tap gets its handled copies again, and a
copy of each event that it never got: from before its start, or of a type that it has added since.

If NAME is no tap, give --owner. After a restored backup, jetmesh recover does this for transactional
handlers.

A transactional handler ignores those that its inbox knows. If it handled them wrongly,
--forget-notes deletes their notes, and it runs again: once for each time that you run the command.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			since, err := parseTime("--from", from, time.Time{})
			if err != nil {
				return err
			}
			until, err := parseTime("--to", to, time.Now())
			if err != nil {
				return err
			}
			if consumer == "" || since.IsZero() {
				return settings.NewUsageError(errors.New("which events? Give --subscriber and --from"))
			}
			if inbox != "" && !opts.ForgetNotes {
				return settings.NewUsageError(errors.New("--inbox-url is for --forget-notes: give that too, or neither"))
			}
			return withOperator(s, cmd, func(ctx context.Context, op operator.Operator) error {
				if sub, err := engine.Of(op.Mesh).Registry.Subscription(ctx, args[0]); err == nil && slices.Contains(sub.Consumers, consumer) && !owner {
					return fmt.Errorf("%s owns %s, so its handler would run again for each event: add --owner to confirm", args[0], strings.Join(sub.Consumers, ", "))
				}
				var dbs extraDatabases
				defer dbs.close()
				opts.Inbox = dbs.open(ctx, s, "--inbox-url", inbox)
				if dbs.err != nil {
					return dbs.err
				}
				var done operator.Refilled
				what := fmt.Sprintf("%s with %s from %s to %s", args[0], consumer, operate.Time(since), operate.Time(until))
				err := auditedIfPossible(ctx, cmd, op.Mesh, client.AuditEntry{Action: "refillSubscription", Target: args[0], TargetName: what}, func() (err error) {
					done, err = op.Refill(ctx, args[0], consumer, since, until, opts)
					return err
				})
				if err == nil || done != (operator.Refilled{}) {
					printRefilled(cmd.OutOrStdout(), args[0], done, opts)
					printRefillWarnings(cmd.ErrOrStderr(), args[0], consumer, done)
				}
				if err != nil {
					return err
				}
				if done.SentEarlier > 0 {
					fmt.Fprintf(cmd.ErrOrStderr(), "%d of these events had been sent before --from, and handled after it\n", done.SentEarlier)
				}
				defer nameOtherOutboxes(ctx, cmd.ErrOrStderr(), op, "Repeat the command in each that writes for "+consumer+".")
				switch oldest, err := op.KeptSince(ctx, consumer); {
				case err != nil:
					return err
				case oldest.IsZero():
					fmt.Fprintf(cmd.OutOrStdout(), "this outbox has no %s event of %s\n", operate.Word(cmd.OutOrStdout(), "handled or skipped", "settled"), consumer)
				default:
					fmt.Fprintf(cmd.OutOrStdout(), "this outbox has the events of %s from %s on\n", consumer, oldest.UTC().Format(time.RFC3339))
				}
				return nil
			})
		}}
	flags := cmd.Flags()
	flags.StringVar(&consumer, "subscriber", "", "subscriber whose events are sent again")
	flags.StringVar(&from, "from", "", "a time like 2026-01-31T08:00:00Z, or how long ago, like 30d")
	flags.StringVar(&to, "to", "", "end of the range, in the same form (default now)")
	flags.StringSliceVar(&opts.Types, "type", nil, "only events of these types")
	flags.StringVar(&opts.AggregateType, "aggregate-type", "", "only events of this aggregate type")
	flags.StringVar(&opts.AggregateID, "aggregate-id", "", "only events of this aggregate")
	flags.BoolVar(&owner, "owner", false, "resend although NAME is no tap: its handler runs again for each event")
	flags.BoolVar(&opts.ForgetNotes, "forget-notes", false, "transactional handlers run again, too")
	flags.StringVar(&inbox, "inbox-url", "", "database of those handlers, URL[#SCHEMA] (default: --database-url)")
	settings.CommandLineOnly(cmd, "subscriber", "from", "to", "type", "aggregate-type", "aggregate-id", "owner", "forget-notes", "inbox-url")
	settings.CheckEmpty(cmd, "type", "aggregate-type", "aggregate-id")
	return cmd
}

func printRefilled(w io.Writer, name string, done operator.Refilled, opts operator.RefillOptions) {
	fmt.Fprintf(w, "%s sent to %s, %d were already there, %d no longer have a payload\n", quantity.Of(done.Published, "event"), name, done.Duplicate, done.Missing)
	switch {
	case done.Forgotten > 0:
		fmt.Fprintln(w, quantity.Of(done.Forgotten, "inbox note"), "deleted")
	case opts.ForgetNotes && done.Published > 0:
		fmt.Fprintln(w, "no inbox note was found: if the handlers use another database, name it with --inbox-url")
	case done.Noted == 0 && done.Published > 0: // the handler's inbox may be in another database
		fmt.Fprintln(w, "a transactional handler skips events that it has handled: see --forget-notes and --inbox-url")
	}
}

func printRefillWarnings(w io.Writer, name, consumer string, done operator.Refilled) {
	if done.Purged > 0 {
		fmt.Fprintf(w, "warning: %s past --retention;\n"+
			"  `jetmesh topics rebuild %s --from TIME` delivers them from the log. It repeats all later events too,\n"+
			"  in spite of their inbox notes, so first undo the effects of those\n",
			quantity.Phrase(done.Purged, "published event was not sent, because its copy is", "published events were not sent, because their copies are"), consumer)
	}
	if done.Noted > 0 {
		fmt.Fprintf(w, "warning: %s handler does not run again;\n  add --forget-notes to run it\n",
			quantity.Phrase(done.Noted, "event has an inbox note, so its", "events have an inbox note, so their"))
	}
	if done.Recorded > 0 {
		fmt.Fprintf(w, "warning: %s handler does not run again;\n"+
			"  replay the exhausted ones with `jetmesh dead replay`\n",
			quantity.Phrase(done.Recorded, "event has a failure record with its result, so its", "events have a failure record with their result, so their"))
	}
	if done.OutOfOrder {
		fmt.Fprintf(w, "warning: %s is ordered, but gets these events after newer ones;\n  its handler can tell older from newer by Delivery.Sequence, or Position for a published event\n", name)
	}
}

func parseTime(flag, text string, def time.Time) (time.Time, error) {
	if text == "" {
		return def, nil
	}
	var at operate.TimeFlag
	if err := at.Set(text); err != nil {
		return def, settings.NewUsageError(fmt.Errorf("%s %q %w", flag, settings.Shorten(text), err))
	}
	return at.Time, nil
}
