package remote

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/diagnose/subhealth"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/taps"
)

var subscriptionResource = resource{noun: "subscription", command: "subs", id: "NAME"}

// NewSubsPause returns `jetmesh subs pause`.
func NewSubsPause(s *settings.Settings) *cobra.Command {
	until := operate.TimeFlag{Future: true}
	pause := action{name: "pause", short: "Pause subscribers in all their processes, until a given time",
		do: func(ctx context.Context, c *client.Client, id string, a *actionFlags) (any, error) {
			return c.PauseSubscription(ctx, id, client.PauseAction{Until: until.Time, Reason: a.reason}, client.PauseSubscriptionParams{IdempotencyKey: a.idempotencyKey(id)})
		},
		describe: describeSubscription}
	cmd := newAction(s, subscriptionResource, pause)
	cmd.Flags().Var(&until, "until", "when the pause ends: a time like 2026-01-31T08:00:00Z, or from now, 90m or 7d (required)")
	settings.CommandLineOnly(cmd, "until")
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		if err := subscriptionResource.oneOrMore()(cmd, args); err != nil {
			return err
		}
		if until.Time.IsZero() {
			return settings.NewUsageError(errors.New("until when? Give --until, a time or a duration like 90m"))
		}
		return nil
	}
	cmd.ValidArgsFunction = CompleteSubscriptions(s)
	return AddAPIFlags(s, cmd)
}

// NewSubsResume returns `jetmesh subs resume`.
func NewSubsResume(s *settings.Settings) *cobra.Command {
	var yes bool
	var emptied string // the rebuild that the user has answered for
	resume := action{name: "resume", short: "Resume paused subscribers",
		do: func(ctx context.Context, c *client.Client, id string, a *actionFlags) (any, error) {
			sub, err := c.ResumeSubscription(ctx, id, client.Action{Reason: a.reason}, client.ResumeSubscriptionParams{Emptied: emptied, IdempotencyKey: a.idempotencyKey(id)})
			if refused, ok := errors.AsType[*client.Error](err); ok && refused.Code == client.CodeRebuildWaits {
				err = &operate.Error{Problem: refused.Problem, Exit: operate.ExitConflict, Advice: "Once you have emptied it, give --yes."}
			}
			return sub, err
		},
		describe: describeSubscription}
	resume.confirm = func(c *adminCall, name string) error {
		if yes {
			emptied = "*"
		}
		if yes || !c.canPrompt() {
			return nil
		}
		sub, _ := c.GetSubscription(withoutLink(c.ctx), name) // after an error, the server refuses if a rebuild waits
		emptied = sub.RebuildId
		if emptied == "" {
			return nil
		}
		return c.confirm("Resuming delivers the history of " + strings.Join(sub.AwaitsEmptying, " and ") + " again. Have you emptied the read model?")
	}
	cmd := newAction(s, subscriptionResource, resume)
	cmd.Flags().BoolVar(&yes, "yes", false, "confirm that you have emptied the read model, if a rebuild waits for that")
	settings.CommandLineOnly(cmd, "yes")
	cmd.ValidArgsFunction = CompleteSubscriptions(s)
	return AddAPIFlags(s, cmd)
}

func describeSubscription(_ *operate.Table, answer any) string {
	sub := answer.(client.Subscription)
	switch {
	case !sub.Paused:
		return "was resumed"
	case sub.PausedUntil.IsZero():
		return "is paused"
	}
	return "is paused until " + operate.Time(sub.PausedUntil)
}

// SubsListViaAPI makes cmd list the subscriptions through the admin API.
func SubsListViaAPI(s *settings.Settings, cmd *cobra.Command) {
	withAPI(s, AddAPIFlags(s, cmd), listSubscriptions)
}

// SubsShowViaAPI makes cmd show one subscription through the admin API.
func SubsShowViaAPI(s *settings.Settings, cmd *cobra.Command) {
	withAPI(s, AddAPIFlags(s, cmd), showSubscription)
}

// HealthFlag makes `subs ls` print the same, whether it reads NATS or asks the admin API.
const HealthFlag = "health"

// PrintHealth prints `subs ls --health` for a script.
func PrintHealth(w io.Writer, subs []client.Subscription, asJSON bool) error {
	type row struct {
		Name   string                     `json:"name"`
		Kind   client.SubscriptionKind    `json:"kind"`
		Health *client.SubscriptionHealth `json:"health"`
	}
	rows := []row{}
	t := operate.NewTable(w, "NAME", "KIND", "WAITING", "OLDEST", "RETRYING", "EXHAUSTED", "HEALTH")
	for _, sub := range subs {
		h := sub.Health
		rows = append(rows, row{sub.Name, sub.Kind, h})
		t.Row(sub.Name, sub.Kind, h.Waiting, h.OldestAt, h.Retrying, h.Exhausted, operate.Health(h))
	}
	if asJSON {
		return settings.PrintJSON(w, map[string][]row{"items": rows})
	}
	return t.Flush()
}

// subscriptions lists the subscriptions for a command that can do without them. It returns nil after an error.
func (c *adminCall) subscriptions() []client.Subscription {
	list, _ := c.ListSubscriptions(client.WithOutbox(withoutLink(c.ctx), ""))
	return list.Items
}

// isOfTeam reports whether all the caller's permissions are limited to subscribers. Hints then leave out other commands.
func (c *adminCall) isOfTeam() bool {
	me, _ := c.GetMe(client.WithOutbox(withoutLink(c.ctx), ""))
	return len(me.Permissions) > 0 && !slices.ContainsFunc(me.Permissions, func(p string) bool { return !strings.Contains(p, "@") })
}

// ownerOf returns the subscription that handles a consumer's events, or nil.
func ownerOf(subs []client.Subscription, consumer string) *client.Subscription {
	for i := range subs {
		if sub := &subs[i]; sub.Exists && slices.Contains(sub.Consumers, consumer) {
			return sub
		}
	}
	return nil
}

func listHealth(c *adminCall) error {
	answer, err := operate.Call(c.ctx, inAllOutboxes(c, c.ListSubscriptions))
	if err != nil {
		return err
	}
	subs := slices.Clone(answer.Value.Items)
	endpoints, err := operate.Call(c.ctx, func(ctx context.Context) (client.WebhookEndpointList, error) {
		return c.ListWebhookEndpoints(withoutLink(ctx), client.ListWebhookEndpointsParams{})
	})
	if err != nil && !c.isOfTeam() {
		fmt.Fprintln(c.cmd.ErrOrStderr(), "warning: webhook endpoints are not listed:", operate.Printable(operate.AsProblem(err, false).Detail))
	}
	slices.SortFunc(endpoints.Value.Items, func(a, b client.WebhookEndpoint) int { return strings.Compare(a.Subscription, b.Subscription) })
	for _, e := range endpoints.Value.Items {
		if e.Queued {
			subs = append(subs, client.Subscription{Name: e.Subscription, Kind: meshtype.KindQueue, Exists: true, Health: e.Health,
				Counts: e.Counts, States: statesOfEndpoint(&e), EventTypes: []string{typesCell(&e).Terminal}})
		}
	}
	unknown := &client.SubscriptionHealth{State: subhealth.Unknown, Level: subhealth.Notice} // an endpoint's health may be missing
	for i := range subs {
		subs[i].Health = cmp.Or(subs[i].Health, unknown)
	}
	if !c.terminal() {
		return PrintHealth(c.out, subs, c.json)
	}
	defer c.warnOfUnanswered(answer.Value.Asked)
	return ShowSubscribers(c.out, subs, c.processes(), c.endpoints.Label)
}

func listSubscriptions(c *adminCall, _ []string) error {
	if only, _ := c.cmd.Flags().GetBool(HealthFlag); only || c.terminal() {
		return listHealth(c)
	}
	return printOne(c, c.ListSubscriptions, func(t *operate.Table, a operate.Answer[client.SubscriptionList]) {
		t.Header("NAME", "KIND", "CONSUMERS", "LAG", "ACK PENDING", "PARKED", "FLOOR", "STATE", "HEALTH")
		for _, sub := range a.Value.Items {
			t.Row(sub.Name, sub.Kind, strings.Join(sub.Consumers, ","), sub.Lag, sub.AckPending, sub.Parked, sub.Floor, subscriptionState(sub), operate.Health(sub.Health))
		}
	})
}

func showSubscription(c *adminCall, args []string) error {
	name, err := c.endpoints.Subscription(args[0])
	if err != nil {
		return err
	}
	get := inAllOutboxes(c, func(ctx context.Context) (client.Subscription, error) { return c.GetSubscription(ctx, name) })
	return printOne(c, func(ctx context.Context) (client.Subscription, error) {
		sub, err := get(ctx)
		if sub.Ordered {
			c.remarkOnOutboxes() // each has its own held events
		}
		return sub, err
	}, func(t *operate.Table, a operate.Answer[client.Subscription]) {
		sub := a.Value
		if c.terminal() {
			ShowSubscriber(t, &sub, sourcesByName(&sub), subscriptionState(sub), c.processes())
		} else {
			t.Field("name", sub.Name)
			t.Field("kind", sub.Kind)
			t.Field("consumers", strings.Join(sub.Consumers, ", "))
			t.Field("listens to", strings.Join(sourcesByName(&sub), ", "))
			t.Field("state", subscriptionState(sub))
			t.Field("health", operate.Health(sub.Health))
			for _, line := range operate.Conditions(sub.Health) {
				t.Field("condition", line)
			}
		}
		if sub.Ordered {
			defer c.hintAtOutboxes() // each has its own held events
		}
		t.Field("lag", operate.DualText{Piped: fmt.Sprintf("%d pending, %d unacked, %d of them retrying", sub.Lag, sub.AckPending, sub.Parked)})
		if sub.FairBy != "" {
			t.Field("fair by", sub.FairBy)
		}
		for _, tenant := range sub.Tenants {
			t.Field("tenant", TenantText(tenant.Tenant, tenant.Events))
		}
		t.Field("answered", operate.DualText{Piped: fmt.Sprintf("up to message %d", sub.Floor)})
		if sub.Counts != nil {
			t.Field("events", operate.DualText{Piped: countsText(sub.Counts)})
		}
		ShowDetails(t, c.out, &sub)
		if sub.Withheld != "" {
			t.Field("withheld", "all but its state and counts: the token has "+sub.Withheld+" only for other subscribers")
		}
	})
}

// sourcesByName returns the subscribers that a tap listens to, as far as its consumers' names tell.
func sourcesByName(sub *client.Subscription) (sources []string) {
	for _, consumer := range sub.Consumers {
		source, found := strings.CutPrefix(consumer, taps.Consumer(sub.Name, ""))
		if !found {
			return nil
		}
		sources = append(sources, source)
	}
	return sources
}

// ShowDetails ends `subs show` with the pace, the tenants in its slots, the settings, blocked and held aggregates and hung handlers.
func ShowDetails(t *operate.Table, w io.Writer, sub *client.Subscription) {
	showPace(t, w, sub)
	for _, holder := range sub.SlotHolders {
		if operate.Width(w) > 0 { // scripts read a pipe
			t.Field("held slots", fmt.Sprintf("%s: %d for over a second", cmp.Or(holder.Tenant, "(none)"), holder.Events))
		}
	}
	showSettings(t, sub.Settings)
	for i, key := range sub.BlockedKeys {
		state := "blocked"
		if i < len(sub.BlockedAggregates) { // the list of subscribers has only the keys
			key = blockedText(key, sub.BlockedAggregates[i].EventId, sub.BlockedAggregates[i].Blocked)
			if sub.BlockedAggregates[i].Held {
				state = "held"
			}
		}
		t.Field(state, key)
	}
	for _, h := range sub.Hung {
		t.Field("hung handlers", fmt.Sprintf("%d in process %s since %s; restart it", h.Handlers, h.Instance, operate.Time(h.Since)))
	}
}

// TenantText describes a tenant's events that wait for their turn.
func TenantText(tenant string, events int) string {
	return fmt.Sprintf("%s: %d waiting", cmp.Or(tenant, "(none)"), events)
}

// blockedText describes a blocked aggregate: the event that blocks it, and how many events wait behind that one.
func blockedText(aggregate, eventID string, followers int) string {
	if followers <= 0 {
		return fmt.Sprintf("%s by event %s", aggregate, eventID)
	}
	return fmt.Sprintf("%s: %d behind event %s", aggregate, followers, eventID)
}

func subscriptionState(sub client.Subscription) string {
	switch {
	case !sub.Exists:
		return "removed"
	case len(sub.AwaitsEmptying) > 0:
		return "rebuilding"
	case sub.Paused:
		return "paused until " + operate.Time(sub.PausedUntil)
	}
	return "active"
}
