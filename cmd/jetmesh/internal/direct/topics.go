package direct

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/spf13/cobra"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/flows/flowstate"
	"jetmesh/internal/operator/topics"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func newTopics(s *settings.Settings) *cobra.Command {
	cmd := &cobra.Command{Use: "topics", Short: "List published event types, and change their subscribers", Args: settings.CheckArgs(cobra.NoArgs),
		Long: "List published event types, and change their subscribers. The commands need the NATS user admin.",
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() }}
	cmd.AddCommand(newTopicsList(s), newTopicsSubscribe(s), newTopicsUnsubscribe(s), newTopicsRebuild(s), newTopicsRetain(s))
	return cmd
}

// withTopics connects to NATS, and calls do with an operator for the mesh's topics.
func withTopics(s *settings.Settings, cmd *cobra.Command, do func(context.Context, topics.Operator) error) error {
	return withMeshAndExitCodes(s, cmd, func(ctx context.Context, m *mesh.Mesh) error { return do(ctx, topics.Operator{Mesh: m}) })
}

// A topicChange holds the flags shared by the commands that change topics.
type topicChange struct {
	output settings.OutputFormat
	reason string
	yes    bool
}

func (c *topicChange) register(cmd *cobra.Command) {
	c.output.Register(cmd)
	cmd.Flags().StringVar(&c.reason, reasonFlag, "", "reason, for the audit log")
	cmd.Flags().BoolVar(&c.yes, "yes", false, "do not ask for confirmation")
	settings.CommandLineOnly(cmd, "reason", "yes")
}

// confirmOnTerminal asks for confirmation only on a terminal, so that a deploy script can run the command unchanged.
func (c *topicChange) confirmOnTerminal(cmd *cobra.Command, question string) error {
	if stdin, ok := cmd.InOrStdin().(*os.File); c.yes || !ok || !operate.IsTerminal(stdin) {
		return nil
	}
	return confirm(cmd, question)
}

// print writes the result as JSON, or else the lines.
func (c *topicChange) print(cmd *cobra.Command, result any, lines ...string) error {
	if c.output == "json" {
		return settings.PrintJSON(cmd.OutOrStdout(), result)
	}
	return printLines(cmd.OutOrStdout(), lines...)
}

// printLines writes lines, wrapped if w is a terminal.
func printLines(w io.Writer, lines ...string) error {
	for _, line := range lines {
		if _, err := fmt.Fprintln(w, operate.Wrap(line, 2, operate.Width(w))); err != nil {
			return err
		}
	}
	return nil
}

func addFromFlag(cmd *cobra.Command, from *string) {
	cmd.Flags().StringVar(from, "from", "", "first event: oldest, now, a time like 2026-01-31T08:00:00Z, or an age like 7d (required)")
	settings.CommandLineOnly(cmd, "from")
	_ = cmd.RegisterFlagCompletionFunc("from", cobra.FixedCompletions([]string{"oldest", "now"}, cobra.ShellCompDirectiveNoFileComp)) // cannot fail: the flag exists
}

func parseFromFlag(text string) (mesh.From, error) {
	if text == "" {
		return mesh.From{}, settings.NewUsageError(errors.New("--from has no default: give --from oldest, --from now, or a time"))
	}
	from, err := topics.ParseFrom(text)
	if field := (*mesh.FieldError)(nil); errors.As(err, &field) {
		err = settings.NewUsageError(errors.New("--from " + field.Reason))
	}
	return from, err
}

func startText(start time.Time) string {
	if start.IsZero() {
		return "the oldest event"
	}
	return operate.Time(start)
}

func purgeWarnings(purged []topics.Purge) (lines []string) {
	for _, p := range purged {
		kept := "no older event is kept"
		if !p.Oldest.IsZero() {
			kept = "its oldest kept event is from " + operate.Time(p.Oldest)
		}
		lines = append(lines, fmt.Sprintf("Warning: %s;\n  %s.", p, kept))
	}
	return lines
}

func newTopicsSubscribe(s *settings.Settings) *cobra.Command {
	var c topicChange
	var fromText string
	var anyOrder bool
	cmd := &cobra.Command{Use: "subscribe SUBSCRIBER TYPE --from oldest|now|TIME", Short: "Add a subscriber to a published event type", Args: settings.CheckArgs(cobra.ExactArgs(2)),
		Long: `Add a subscriber to a published event type, in every outbox of the mesh.

Use it for handlers that do not subscribe in their code, such as HTTP handlers, and for a
subscriber that was unsubscribed. Deploy the handler for the type first. If it already subscribes,
nothing changes: jetmesh topics rebuild delivers events again. A tap cannot subscribe.

A subscriber that was unsubscribed handles the events from --from again, unless their copies or
inbox notes are still kept. To avoid that, start near the time at which it was unsubscribed.

A history that would follow newer events of the same aggregates is withheld. Then --from now
gives it up, and --any-order delivers it.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			from, err := parseFromFlag(fromText)
			if err != nil {
				return err
			}
			return withTopics(s, cmd, func(ctx context.Context, op topics.Operator) error {
				var done topics.Subscribed
				err := audited(ctx, cmd, op.Mesh, client.AuditEntry{Action: "subscribeToTopic", Target: args[0], TargetName: args[1]}, func() (err error) {
					subscribe := op.Subscribe
					if anyOrder {
						subscribe = op.SubscribeInAnyOrder
					}
					done, err = subscribe(ctx, args[0], args[1], from)
					return err
				})
				if err != nil {
					return err
				}
				return c.print(cmd, done, subscribedLines(cmd.OutOrStdout(), done)...)
			})
		}}
	c.register(cmd)
	addFromFlag(cmd, &fromText)
	cmd.Flags().BoolVar(&anyOrder, "any-order", false, "deliver the type's history even after newer events")
	settings.CommandLineOnly(cmd, "any-order")
	return cmd
}

func subscribedLines(w io.Writer, done topics.Subscribed) []string {
	if !done.Changed {
		return []string{
			fmt.Sprintf("%s already subscribes to %s from %s: nothing was changed", done.Consumer, done.Type, startText(done.Start)),
			fmt.Sprintf("To deliver events again, run `jetmesh topics rebuild %s --from oldest`.", done.Consumer),
		}
	}
	lines := []string{fmt.Sprintf("%s subscribes to %s from %s", done.Consumer, done.Type, startText(done.Start))}
	if !done.Known {
		lines = append(lines, fmt.Sprintf("No outbox has reported an event of type %s yet.", done.Type))
	}
	if done.Subscription == "" {
		lines = append(lines, operate.Word(w, "No handler runs for ", "No subscription owns consumer ")+done.Consumer+" yet: its events wait for one. Taps do not count.")
	}
	if !done.RepeatsUntil.IsZero() {
		lines = append(lines, fmt.Sprintf("Warning: it subscribed until %s. It handles those events again if their copies and inbox notes were purged. "+
			"It also does if a rebuild has left them out.", operate.Time(done.RepeatsUntil)))
	}
	if done.LateHistory {
		lines = append(lines, fmt.Sprintf("Warning: it is ordered, so this history is withheld if it would follow newer events of the same aggregates. "+
			"Then run `jetmesh topics rebuild %s --from oldest --reset`.", done.Consumer))
	}
	return append(lines, purgeWarnings(done.Purged)...)
}

func newTopicsUnsubscribe(s *settings.Settings) *cobra.Command {
	var c topicChange
	cmd := &cobra.Command{Use: "unsubscribe SUBSCRIBER TYPE", Short: "Stop delivering a published event type to a subscriber", Args: settings.CheckArgs(cobra.ExactArgs(2)),
		Long: `Stop delivering a published event type to a subscriber. Outboxes may then purge the events that it
has not received. A handler cannot subscribe again; jetmesh topics subscribe can.

Copies that exist are still delivered. To skip them, run jetmesh subs give-up for each outbox.
For flow-NAME, give the flows' --database-url, so that the command can look for open flows.
On a terminal the command asks for confirmation.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			return withTopics(s, cmd, func(ctx context.Context, op topics.Operator) error {
				if flowstate.IsConsumer(args[0]) && s.DatabaseURL != "" {
					pool, err := s.Pool(ctx, 1)
					if err != nil {
						return err
					}
					defer pool.Close()
					op.DB = pool
					op.Schema = outbox.Schema(s.Schema)
				}
				if err := c.confirmOnTerminal(cmd, fmt.Sprintf("Stop delivering %s to %s?", args[1], args[0])); err != nil {
					return err
				}
				var done topics.Unsubscribed
				err := audited(ctx, cmd, op.Mesh, client.AuditEntry{Action: "unsubscribeFromTopic", Target: args[0], TargetName: args[1]}, func() (err error) {
					done, err = op.Unsubscribe(ctx, args[0], args[1])
					return err
				})
				switch {
				case err != nil:
					return err
				case !done.Changed:
					return c.print(cmd, done, fmt.Sprintf("%s was already unsubscribed from %s", done.Consumer, done.Type))
				}
				return c.print(cmd, done, fmt.Sprintf("%s is unsubscribed from %s; copies that exist are still delivered", done.Consumer, done.Type),
					"If you subscribe it again, start near this time: an earlier start can repeat its effects.")
			})
		}}
	c.register(cmd)
	return cmd
}

// remainingSubscribers describes the topics that consumers still subscribe to, for a command that leaves them without
// an owner.
func remainingSubscribers(ctx context.Context, m *mesh.Mesh, consumers []string) (lines []string) {
	for _, consumer := range consumers {
		types, _ := topics.Operator{Mesh: m}.TypesOf(ctx, consumer) // ignore the error: these lines are only advice, and doctor reports the subscriber too
		for _, eventType := range types {
			lines = append(lines, fmt.Sprintf("%s still subscribes to %s, so the log is kept for it. To end that, run\n  jetmesh topics unsubscribe %[1]s %[2]s", consumer, eventType))
		}
	}
	return lines
}
