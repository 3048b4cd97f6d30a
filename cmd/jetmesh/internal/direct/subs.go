package direct

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/spf13/cobra"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/cmd/jetmesh/internal/remote"
	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/diagnose/subhealth"
	"jetmesh/internal/diagnose/subview"
	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/taps"
	"jetmesh/internal/operator"
	"jetmesh/internal/text/quantity"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func newSubs(s *settings.Settings) *cobra.Command {
	cmd := &cobra.Command{Use: "subs", Short: "List, pause and change subscribers", Args: settings.CheckArgs(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() }}
	cmd.AddCommand(newSubsList(s), newSubsShow(s), remote.NewSubsPause(s), remote.NewSubsResume(s))
	for _, change := range []*cobra.Command{newSubsRemove(s), newSubsRename(s), newSubsFilter(s), newSubsResend(s), newSubsMove(s), newSubsSet(s), newSubsGiveUp(s)} {
		cmd.AddCommand(withReason(change))
	}
	return cmd
}

func newSubsList(s *settings.Settings) *cobra.Command {
	cmd := &cobra.Command{Use: "ls", Short: "List the subscribers by service, with their health and waiting events", Args: settings.CheckArgs(cobra.NoArgs)}
	onlyHealth := cmd.Flags().Bool(remote.HealthFlag, false, "in a pipe, print only the health, in the same columns and JSON with and without a NATS URL")
	settings.CommandLineOnly(cmd, remote.HealthFlag)
	return withNATSOrAPI(s, cmd, remote.SubsListViaAPI, func(ctx context.Context, m *mesh.Mesh, out io.Writer, _ []string) error {
		list, err := engine.Of(m).Registry.Subscriptions(ctx)
		if err != nil {
			return err
		}
		facts, asJSON := readHealth(ctx, s, cmd, m, list), s.Admin.Output == "json"
		terminal := !asJSON && operate.Width(out) > 0
		view := &serviceView{facts: facts}
		if terminal {
			view.readProcesses(ctx, m)
			view.rows = countRows(ctx, s, m, view.runs)
		}
		all, current := []subscriptionWithHealth{}, []client.Subscription{}
		for _, sub := range facts.Queues.After(list) {
			described := view.describe(&sub)
			if sub.Queue == nil {
				all = append(all, subscriptionWithHealth{sub, *described.Health})
			}
			if sub.Floor == nil || sub.Floor.RenamedTo == "" {
				current = append(current, described)
			}
		}
		switch {
		case terminal:
			return cmp.Or(remote.ShowSubscribers(out, current, view.byService, remote.EndpointNamesFromNATS(ctx, m).Label), view.hintAtEstimates(cmd))
		case *onlyHealth:
			return remote.PrintHealth(out, current, asJSON)
		case asJSON:
			return settings.PrintJSON(out, all)
		}
		table := operate.NewTable(out, "NAME", "KIND", "CONSUMERS", "LAG", "ACK PENDING", "FLOOR", "STATE", "HEALTH")
		for _, sub := range all {
			var lag, pending, floor string
			if f := sub.Floor; f != nil {
				floor = fmt.Sprint(f.Seq)
			}
			if d := sub.Durable; d != nil {
				lag = fmt.Sprint(d.Backlog())
				pending = fmt.Sprint(d.AckPending)
				floor = fmt.Sprint(d.AckFloor)
			}
			table.Row(sub.Name, sub.Kind, strings.Join(sub.Consumers, ","), lag, pending, floor, stateOf(sub.SubscriptionState), operate.Health(&sub.Health))
		}
		return table.Flush()
	})
}

// readHealth also asks Postgres, if it is given, for postponed events and the errors of processes that cannot reach NATS.
func readHealth(ctx context.Context, s *settings.Settings, cmd *cobra.Command, m *mesh.Mesh, subs []meshtype.SubscriptionState) *subhealth.Facts {
	from := subhealth.Sources{Mesh: m, Schema: outbox.Schema(s.Schema), DB: optionalPool(ctx, s)}
	if from.DB != nil {
		defer from.DB.Close()
	}
	facts := subhealth.Read(ctx, from, subs)
	if len(facts.Unread) > 0 && len(subs) > 0 {
		fmt.Fprintf(cmd.ErrOrStderr(), "warning: not all facts about health could be read, so problems may be missing: %s\n", strings.Join(facts.Unread, ", "))
	}
	return facts
}

// optionalPool returns nil unless a usable database URL is given.
func optionalPool(ctx context.Context, s *settings.Settings) *pgxpool.Pool {
	cfg, err := pgxpool.ParseConfig(s.DatabaseURL)
	if err != nil || s.DatabaseURL == "" {
		return nil
	}
	cfg.ConnConfig.ConnectTimeout = time.Second
	cfg.ConnConfig.DefaultQueryExecMode = pgx.QueryExecModeExec // works through every pooler
	pool, _ := pgxpool.NewWithConfig(ctx, cfg)
	return pool
}

type subscriptionWithHealth struct {
	meshtype.SubscriptionState
	Health client.SubscriptionHealth `json:"health"`
}

// stateOf describes a subscription's state in a few words.
func stateOf(s meshtype.SubscriptionState) string {
	switch {
	case s.Queue != nil && s.Queue.PausedUntil.After(time.Now()):
		return "paused until " + s.Queue.PausedUntil.UTC().Format(time.RFC3339)
	case s.Queue != nil:
		return "a queue: see jetmesh webhooks show"
	case s.Durable == nil && s.Floor.RenamedTo != "":
		return "renamed to " + s.Floor.RenamedTo
	case s.Durable == nil:
		return "removed"
	case s.Durable.Paused:
		return "paused until " + s.Durable.PausedUntil.UTC().Format(time.RFC3339)
	case s.Durable.Waiting > 0, s.Durable.AckPending > 0 && time.Since(s.Durable.AckedAt) < 10*time.Second: // a busy process has no request open
		return "consumed"
	default:
		return "idle"
	}
}

// subscriptionWithDetails is the JSON of `subs show`.
type subscriptionWithDetails struct {
	subscriptionWithHealth
	BlockedKeys       []string                      `json:"blockedKeys,omitempty"` // without the held aggregates, as scripts expect
	BlockedAggregates []client.BlockedAggregate     `json:"blockedAggregates,omitempty"`
	Hung              []client.HungHandlers         `json:"hung,omitempty"`
	ListensTo         []string                      `json:"listensTo,omitempty"`
	Settings          []client.SubscriptionSettings `json:"settings,omitempty"`
	SlotHolders       []client.TenantEvents         `json:"slotHolders,omitempty"`
	Pace              *client.Pace                  `json:"pace,omitempty"`
}

func newSubsShow(s *settings.Settings) *cobra.Command {
	cmd := &cobra.Command{Use: "show NAME", Short: "Show one subscriber in full", Args: settings.CheckArgs(cobra.ExactArgs(1)), ValidArgsFunction: remote.CompleteSubscriptions(s)}
	return withNATSOrAPI(s, cmd, remote.SubsShowViaAPI, func(ctx context.Context, m *mesh.Mesh, out io.Writer, args []string) error {
		names := remote.EndpointNamesFromNATS(ctx, m)
		name, err := names.Subscription(args[0])
		if err != nil {
			return err
		}
		sub, err := engine.Of(m).Registry.Destination(ctx, name)
		if err != nil {
			return err
		}
		var blocked []meshtype.BlockedKey
		if sub.Durable != nil && sub.Durable.Ordered {
			if blocked, err = engine.Of(m).Ledger.Blocked(ctx, sub.Name); err != nil {
				return err
			}
		}
		related := []meshtype.SubscriptionState{sub}
		if subhealth.IsWebhooks(&sub) { // it depends on routers and other endpoints
			if related, err = engine.Of(m).Registry.Subscriptions(ctx); err != nil {
				return err
			}
		}
		sources, err := tappedBy(ctx, m, &sub)
		if err != nil {
			return err
		}
		view := &serviceView{facts: readHealth(ctx, s, cmd, m, related)}
		view.readProcesses(ctx, m)
		asJSON := s.Admin.Output == "json"
		terminal := !asJSON && operate.Width(out) > 0
		if terminal {
			view.rows = countRows(ctx, s, m, view.runs)
		}
		described := view.describe(&sub)
		from := subview.Sources{Mesh: m, DB: optionalPool(ctx, s), Schema: outbox.Schema(s.Schema)}
		if from.DB != nil {
			defer from.DB.Close()
		}
		if err := from.AddDetails(ctx, &described, &sub, blocked, view.processes); err != nil {
			return err
		}
		subview.Estimate(&described, nil) // only an admin server knows the backlog's past
		if asJSON {
			return settings.PrintJSON(out, subscriptionWithDetails{
				subscriptionWithHealth{sub, *described.Health}, subview.BlockedKeys(blocked, subview.MaxBlocked),
				described.BlockedAggregates, described.Hung, sources, described.Settings, described.SlotHolders, described.Pace,
			})
		}
		t := operate.NewTable(out)
		t.Label = names.Label
		if !terminal {
			printSubscription(t, sub, sources, described.Health)
			remote.ShowDetails(t, out, &described)
			return t.Flush()
		}
		remote.ShowSubscriber(t, &described, sources, stateOf(sub), view.byService)
		showPosition(t, sub)
		remote.ShowDetails(t, out, &described)
		return cmp.Or(t.Flush(), view.hintAtEstimates(cmd))
	})
}

// printSubscription is `subs show` in a pipe.
func printSubscription(t *operate.Table, sub meshtype.SubscriptionState, sources []string, health *client.SubscriptionHealth) {
	t.Field("name", sub.Name)
	t.Field("kind", sub.Kind)
	t.Field("consumers", strings.Join(sub.Consumers, ", "))
	t.Field("listens to", strings.Join(sources, ", "))
	t.Field("state", stateOf(sub))
	t.Field("health", operate.Health(health))
	showPosition(t, sub)
	for _, line := range operate.Conditions(health) {
		t.Field("condition", line)
	}
}

// showPosition adds a subscription's durable and checkpoint.
func showPosition(t *operate.Table, sub meshtype.SubscriptionState) {
	line := func(name string, format string, args ...any) { t.Field(name, fmt.Sprintf(format, args...)) }
	piped := func(name string, format string, args ...any) {
		t.Field(name, operate.DualText{Piped: fmt.Sprintf(format, args...)})
	}
	word := func(terminal, piped string) string { return t.Text(operate.DualText{Terminal: terminal, Piped: piped}) }
	if d := sub.Durable; d != nil {
		line(word("in NATS", "durable"), "%s, created %s", d.Name, d.Created.UTC().Format(time.RFC3339))
		piped("lag", "%d pending, %d unacked", d.Undelivered(), d.AckPending)
		if d.FairBy != "" {
			line("fair by", "%s", d.FairBy)
		}
		if d.FairQueue != nil {
			for _, tenant := range d.FairQueue.Tenants {
				t.Field("tenant", remote.TenantText(tenant.Tenant, tenant.Events))
			}
		}
		piped("delivered", "up to message %d", d.Delivered)
		piped("answered", "up to message %d", d.AckFloor)
	}
	if f := sub.Floor; f != nil {
		line("checkpoint", "message %d, %s", f.Seq, f.At.UTC().Format(time.RFC3339))
		for _, r := range f.Renames {
			line("former name", "%s, until %s", r.From, r.At.UTC().Format(time.RFC3339))
		}
	}
}

func newSubsRemove(s *settings.Settings) *cobra.Command {
	var o meshtype.RemoveOptions
	var yes bool
	cmd := &cobra.Command{Use: "rm NAME", Short: "Remove a subscriber, and free its name", Args: settings.CheckArgs(cobra.ExactArgs(1)),
		Long: `Remove a subscriber, and free its name.

Its checkpoint stays, and a subscriber of the same name resumes from there. Until then, its events
wait in the outbox. Failure records and dead letters stay too, unless you give --forget, now or later.
It still subscribes to its topics, until you run jetmesh topics unsubscribe.

A tap's events do not wait. The relay stops copying for it, and skips the copies that it has not
handled. If its code runs again, it starts as a new tap does.

If another service is to take over, use jetmesh subs move: after rm it would get every event again.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			return withMeshAndExitCodes(s, cmd, func(ctx context.Context, m *mesh.Mesh) error {
				sub, err := engine.Of(m).Registry.Subscription(ctx, args[0])
				if err != nil && !errors.Is(err, mesh.ErrNoSubscription) {
					return err // ErrNoSubscription is fine: a subscription without a durable may still have claims
				}
				sources, err := tappedBy(ctx, m, &sub)
				if err != nil {
					return err
				}
				if o.Forget && sub.Name != "" && len(sources) == 0 {
					fmt.Fprintf(cmd.ErrOrStderr(), "warning: if %s starts again, as after a failed deploy, it gets all events that NATS still has, also handled and skipped ones\n", args[0])
				}
				if !yes {
					backlog := sub.Lag()
					if sub.Durable != nil {
						backlog = sub.Durable.Backlog()
					}
					question := fmt.Sprintf("Remove subscriber %s, which has %s?", args[0], quantity.Of(backlog, "waiting message"))
					if len(sources) > 0 {
						question = removalOfTap(&sub, sources) + "\n" + question
					}
					if err := confirm(cmd, question); err != nil {
						return err
					}
				}
				var done meshtype.Ended
				err = auditedIfPossible(ctx, cmd, m, client.AuditEntry{Action: "removeSubscription", Target: args[0]}, func() (err error) {
					done, err = engine.Of(m).Registry.EndSubscription(ctx, args[0], o)
					return err
				})
				if err != nil {
					return err
				}
				forgotten := ""
				if o.Forget {
					forgotten = fmt.Sprintf(", and with it %s and %s", quantity.Of(done.Records, "failure record"), quantity.Of(done.DeadLetters, "dead letter"))
				}
				lines := []string{fmt.Sprintf("%s %s was removed%s", subscriberNoun(cmd), args[0], forgotten)}
				if len(sources) > 0 && yes {
					lines = append(lines, removalOfTap(&sub, sources))
				}
				return printLines(cmd.OutOrStdout(), append(lines, remainingSubscribers(ctx, m, sub.Consumers)...)...)
			})
		}}
	cmd.Flags().BoolVar(&yes, "yes", false, "do not ask for confirmation")
	cmd.Flags().BoolVar(&o.Force, "force", false, "remove it even while processes run it; running processes create it again")
	cmd.Flags().BoolVar(&o.Forget, "forget", false, "also delete the checkpoint, failure records and dead letters; a new subscriber of this name starts at the oldest event")
	settings.CommandLineOnly(cmd, "yes", "force", "forget")
	return cmd
}

// tappedBy returns the subscribers whose events a tap gets copies of. Any other subscription has none.
func tappedBy(ctx context.Context, m *mesh.Mesh, sub *meshtype.SubscriptionState) (sources []string, err error) {
	if sub.Queue != nil || sub.Floor != nil && sub.Floor.RenamedTo != "" {
		return nil, nil
	}
	all, err := engine.Of(m).Registry.Taps(ctx)
	for _, consumer := range sub.Consumers {
		if t := all[consumer]; len(t.Types) > 0 {
			sources = append(sources, t.Source)
		}
	}
	return sources, err
}

func removalOfTap(sub *meshtype.SubscriptionState, sources []string) string {
	text := "The relay stops copying the events of " + strings.Join(sources, ", ") + " for it, and skips its unhandled copies."
	if endpoints.IsRouter(sub) {
		text += "\nWebhook endpoints are not sent these events."
	}
	return text
}

func newSubsRename(s *settings.Settings) *cobra.Command {
	var force bool
	cmd := &cobra.Command{Use: "rename OLD NEW", Short: "Rename a subscriber, keeping its position, failures and replays", Args: settings.CheckArgs(cobra.ExactArgs(2)),
		Long: `Rename a subscriber, keeping its position, failures and replays.

Stop its processes, rename it, and start processes whose code has the new name. Dead letters keep the old name and are
listed under both. If its handlers are transactional, give the --database-url of their database, so that their inbox moves too.

In the code of a tap, keep the old name in mesh.Tap, and set Subscription.Name to the new one.

Prefer jetmesh subs move: it works while processes run, and repeats no event.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			return withMeshAndExitCodes(s, cmd, func(ctx context.Context, m *mesh.Mesh) error {
				op := operator.Operator{Mesh: m, Schema: operator.Schema(s.Schema)}
				if s.DatabaseURL != "" {
					pool, err := s.Pool(ctx, 1)
					if err != nil {
						return err
					}
					defer pool.Close()
					op.DB = pool
					if err := cmp.Or(op.Schema.RefuseCopy(ctx, pool), op.RefuseReplaced(ctx)); err != nil {
						return err
					}
				}
				err := auditedIfPossible(ctx, cmd, m, client.AuditEntry{Action: "renameSubscription", Target: args[0], TargetName: args[0] + " to " + args[1]}, func() (err error) {
					return engine.Of(m).Registry.RenameSubscription(ctx, args[0], args[1], force)
				})
				if err != nil {
					return err
				}
				inbox := ""
				if op.DB != nil {
					n, err := op.Schema.RenameInbox(ctx, op.DB, args[0], args[1])
					if err != nil {
						return err
					}
					inbox = "; " + quantity.Of(n, "inbox note") + " moved with it"
				}
				lines := []string{fmt.Sprintf("%s %s is now %s%s", subscriberNoun(cmd), args[0], args[1], inbox)}
				return printLines(cmd.OutOrStdout(), append(lines, adviceOnTapName(ctx, m, args[1])...)...)
			})
		}}
	cmd.Flags().BoolVar(&force, "force", false, "rename it even while processes run it; events in progress run again")
	settings.CommandLineOnly(cmd, "force")
	return cmd
}

// adviceOnTapName says how the code declares a tap whose consumers have a former name. After an error it says nothing.
func adviceOnTapName(ctx context.Context, m *mesh.Mesh, name string) []string {
	sub, _ := engine.Of(m).Registry.Subscription(ctx, name)
	sources, _ := tappedBy(ctx, m, &sub)
	if !slices.ContainsFunc(sources, func(source string) bool { return !slices.Contains(sub.Consumers, taps.Consumer(name, source)) }) {
		return nil
	}
	return []string{fmt.Sprintf("In the code, keep the old name in mesh.Tap, and set the subscription's Name to %q.", name)}
}

func newSubsFilter(s *settings.Settings) *cobra.Command {
	var o meshtype.RefilterOptions
	var consumers []string
	cmd := &cobra.Command{Use: "filter NAME --subscribers A,B", Short: "Change the subscribers whose events one set of handlers takes", Args: settings.CheckArgs(cobra.ExactArgs(1)),
		Long: `Change the subscribers whose events one set of handlers takes. NAME is its Subscription.Name.

Stop its processes, change it, and start processes whose code has the new subscribers. It rewinds
to the first stored event of an added subscriber. Later events of its other subscribers run
again; the output counts them. With --keep-place it keeps its position, and skips the earlier
events of added subscribers. It still gets those that only taps have received.

For a tap, name the subscribers that it listens to.

To pass a subscriber to other handlers, use jetmesh subs move: it repeats and skips nothing.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(consumers) == 0 || slices.Contains(consumers, "") {
				return settings.NewUsageError(errors.New("which subscribers? Give --subscribers a,b"))
			}
			return withMeshAndExitCodes(s, cmd, func(ctx context.Context, m *mesh.Mesh) error {
				var again uint64
				err := auditedIfPossible(ctx, cmd, m, client.AuditEntry{Action: "filterSubscription", Target: args[0], TargetName: args[0] + " to " + strings.Join(consumers, ", ")}, func() (err error) {
					again, err = engine.Of(m).Registry.RefilterSubscription(ctx, args[0], consumers, o)
					return err
				})
				if err != nil {
					return err
				}
				_, err = fmt.Fprintf(cmd.OutOrStdout(), "subscription %s takes %s; %s will run again\n", args[0], strings.Join(consumers, ", "), quantity.Of(again, "handled message"))
				return err
			})
		}}
	cmd.Flags().StringSliceVar(&consumers, "subscribers", nil, "all subscribers that it takes from now on, comma-separated")
	cmd.Flags().BoolVar(&o.Force, "force", false, "change it even while processes run it")
	cmd.Flags().BoolVar(&o.KeepPlace, "keep-place", false, "keep its position, and skip earlier events of added subscribers")
	settings.CommandLineOnly(cmd, "subscribers", "force", "keep-place")
	return cmd
}

// subscriberNoun returns the word that a command's result puts before a subscription's name.
func subscriberNoun(cmd *cobra.Command) string {
	return operate.Word(cmd.OutOrStdout(), "subscriber", "subscription")
}

// withNATSOrAPI completes a command that reads subscriptions. With a NATS URL the command reads from NATS, which also
// has former names, and needs no admin server. Otherwise it uses the admin API, which needs only a token.
func withNATSOrAPI(s *settings.Settings, cmd *cobra.Command, useAPI func(*settings.Settings, *cobra.Command), read func(context.Context, *mesh.Mesh, io.Writer, []string) error) *cobra.Command {
	cmd.Long = cmd.Short + `.

With --nats-url the command reads from NATS, as the admin user of nats.conf. Otherwise it uses the
admin API, which does not report former names.`
	useAPI(s, cmd)
	ask := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if s.NATSURL == "" || s.Admin.Output != "json" && operate.Width(cmd.OutOrStdout()) > 0 && s.UseDevAdmin() {
			return ask(cmd, args)
		}
		return withMeshAndExitCodes(s, cmd, func(ctx context.Context, m *mesh.Mesh) error { return read(ctx, m, cmd.OutOrStdout(), args) })
	}
	return cmd
}
