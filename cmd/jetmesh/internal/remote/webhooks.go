package remote

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/eventstate"
	"jetmesh/internal/text/quantity"
)

var endpointResource = resource{noun: "endpoint", command: "webhooks", id: "ID"}

func newWebhooks(s *settings.Settings) *cobra.Command {
	get := (*client.Client).GetWebhookEndpoint
	describe := func(what string) func(*operate.Table, any) string {
		return func(*operate.Table, any) string { return what }
	}
	actions := []action{
		{name: "rm", short: "Remove endpoints, and drop their unsent events", describe: describe("was removed"),
			do: func(ctx context.Context, c *client.Client, id string, a *actionFlags) (any, error) {
				return c.DeleteWebhookEndpoint(ctx, id, client.DeleteWebhookEndpointParams{IdempotencyKey: a.idempotencyKey(id), IfMatch: a.ifMatch})
			}},
		{name: "enable", short: "Enable endpoints; waiting events are sent first", describe: describe("is enabled"),
			warn: func(answer any) string { return strings.Join(answer.(client.WebhookEndpoint).Warnings, "; ") },
			do: func(ctx context.Context, c *client.Client, id string, a *actionFlags) (any, error) {
				return c.EnableWebhookEndpoint(ctx, id, client.Action{Reason: a.reason}, client.EnableWebhookEndpointParams{IdempotencyKey: a.idempotencyKey(id), IfMatch: a.ifMatch})
			}},
		{name: "disable", short: "Disable endpoints; their events wait until they are enabled", describe: describe("is disabled"),
			do: func(ctx context.Context, c *client.Client, id string, a *actionFlags) (any, error) {
				return c.DisableWebhookEndpoint(ctx, id, client.Action{Reason: a.reason}, client.DisableWebhookEndpointParams{IdempotencyKey: a.idempotencyKey(id), IfMatch: a.ifMatch})
			}},
	}
	commands := []*cobra.Command{newShow(s, endpointResource, "Show endpoints", get, showWebhook), newWebhooksUpdate(s), newWebhooksRotate(s), newWebhooksPing(s), newWebhooksDeliveries(s),
		newWebhooksStats(s), newWebhooksResend(s), newWebhooksReplayExhausted(s)}
	for _, a := range actions {
		a.flags.hasIfMatch = true
		commands = append(commands, newAction(s, endpointResource, a))
	}
	for _, c := range commands {
		c.Use = strings.Replace(c.Use, "ID", "NAME|ID", 1)
		c.ValidArgsFunction = completeFrom(s, func(ctx context.Context, c *client.Client) (ids []string, err error) {
			list, err := c.ListWebhookEndpoints(ctx)
			for _, e := range list.Items {
				ids = append(ids, e.Id, e.Name)
			}
			return ids, err
		})
	}
	cmd := newGroup(s, "webhooks", "Manage webhook endpoints, by name or id", append(commands, newWebhooksList(s), newWebhooksCreate(s), newWebhooksTypes(s), newWebhooksGuide(s))...)
	completeNames(s, cmd)
	return cmd
}

func newWebhooksList(s *settings.Settings) *cobra.Command {
	cmd := &cobra.Command{Use: "ls", Short: "List all endpoints, oldest first", Args: settings.CheckArgs(cobra.NoArgs),
		Long: `List all endpoints, oldest first. Endpoints from a process's settings appear only after they failed or were disabled.`}
	var p client.ListWebhookEndpointsParams
	cmd.Flags().StringVar(&p.Tenant, "tenant", "", "only endpoints of this tenant")
	settings.CommandLineOnly(cmd, "tenant")
	return withAPI(s, cmd, func(c *adminCall, _ []string) error {
		list := func(ctx context.Context) (client.WebhookEndpointList, error) { return c.ListWebhookEndpoints(ctx, p) }
		return printOne(c, list, func(t *operate.Table, a operate.Answer[client.WebhookEndpointList]) {
			t.Header("ID", "NAME", "ENABLED", "URL", "CONSUMERS", "TYPES", "FAILING SINCE", "STATE", "WAITING", "FAILING", "TENANT")
			t.Piped("ID", "NAME", "ENABLED", "URL", "CONSUMERS", "TYPES", "FAILING SINCE")
			t.Terminal(operate.Whole("NAME"), idUnlessNamed(a.Value.Items, func(e client.WebhookEndpoint) string { return e.Name }), operate.Whole("STATE"),
				operate.Cut("URL", 20).As("HOST"), operate.Cut("TYPES", 20).As("EVENT TYPES").Optional(1), operate.Whole("WAITING"), operate.Whole("FAILING"),
				operate.Whole("FAILING SINCE").As("SINCE").Optional(2), operate.Cut("TENANT", 12).Optional(3))
			for _, e := range a.Value.Items {
				counts := statesOfEndpoint(&e)
				name := operate.DualText{Terminal: cmp.Or(e.Name, e.Id), Piped: e.Name}
				t.Row(e.Id, name, yesNo(e.Enabled), hostCell(&e), strings.Join(e.Consumers, " "), typesCell(&e), e.FailingSince, endpointState(&e),
					countOf(counts, eventstate.Waiting, counts.Waiting), failingCell(counts), tenantCell(&e))
			}
		})
	})
}

func hostCell(e *client.WebhookEndpoint) operate.DualText {
	_, host, _ := strings.Cut(strings.TrimSuffix(e.Url, "/…"), "://")
	return operate.DualText{Terminal: host, Piped: e.Url}
}

func typesCell(e *client.WebhookEndpoint) operate.DualText {
	cell := operate.DualText{Terminal: strings.Join(e.EventTypes, ", "), Piped: operate.Clip(strings.Join(e.EventTypes, " "), 60)}
	if len(e.EventTypes) == 0 && len(e.Consumers) > 0 {
		cell.Terminal = "all from " + strings.Join(e.Consumers, ", ")
	}
	return cell
}

func tenantCell(e *client.WebhookEndpoint) string {
	if e.AllTenants {
		return "(all)"
	}
	return e.Tenant
}

func endpointState(e *client.WebhookEndpoint) operate.DualText {
	switch {
	case e.Health != nil:
		return operate.Health(e.Health)
	case e.Enabled:
		return operate.DualText{Terminal: "enabled"}
	}
	return operate.DualText{Terminal: "disabled"}
}

func showWebhook(t *operate.Table, a operate.Answer[client.WebhookEndpoint]) {
	e := a.Value
	t.Field("id", e.Id)
	t.Field("etag", a.ETag)
	t.Field("name", e.Name)
	enabled := yesNo(e.Enabled)
	if e.EnabledChangedBy != "" {
		enabled += ", by " + e.EnabledChangedBy + " at " + operate.Time(e.EnabledChangedAt)
	}
	if e.EnabledReason != "" {
		enabled += ": " + e.EnabledReason
	}
	t.Field("enabled", enabled)
	t.Field("failing since", e.FailingSince)
	t.Field("paused until", e.PausedUntil)
	t.Field("may lack events since", e.LostSince)
	t.Field("waiting events are purged from", e.PurgeAt)
	switch waiting := quantity.Grouped(e.Waiting, "event"); {
	case e.WaitingUnknown:
		t.Field("waiting", "unknown")
	case e.Queued, e.Waiting > 0:
		t.Field("waiting", waiting)
	}
	t.Field(t.Text(operate.DualText{Terminal: "name in logs", Piped: "subscription"}), e.Subscription)
	if e.Configured {
		t.Field("settings", "from a process's configuration")
		return
	}
	t.Field("url", e.Url)
	t.Field("consumers", strings.Join(e.Consumers, ", "))
	t.Field("owner of", e.Owner)
	t.Field("types", cmp.Or(strings.Join(e.EventTypes, ", "), "all"))
	showWebhookOptions(t, &e)
	t.Field("signing", yesNo(e.SigningEnabled))
	t.Field("signature scheme", e.SignatureScheme)
	for _, secret := range e.Secrets {
		if secret.EndsAt.IsZero() {
			t.Field("secret", "signs")
		} else {
			t.Field("secret", "signs until "+operate.Time(secret.EndsAt))
		}
	}
	t.Field("method", e.Method)
	t.Field("content type", e.ContentType)
	t.Field("headers", strings.Join(slices.Sorted(maps.Keys(e.Headers)), ", "))
	for _, setting := range []struct {
		name  string
		value int
		unit  time.Duration
	}{
		{"success from", e.SuccessStatusMin, 0}, {"success to", e.SuccessStatusMax, 0}, {"request timeout", e.RequestTimeoutSeconds, time.Second},
		{"concurrency", e.Concurrency, 0}, {"requests a second", e.RatePerSecond, 0}, {t.Text(operate.DualText{Terminal: "attempts", Piped: "retries"}), e.MaxRetries, 0}, {"disabled after", e.DisableAfterSeconds, time.Second},
	} {
		switch {
		case setting.value == 0: // 0 means the default, which is not shown
		case setting.value < 0:
			t.Field(setting.name, "never")
		case setting.unit > 0:
			t.Field(setting.name, (time.Duration(setting.value) * setting.unit).String())
		default:
			t.Field(setting.name, setting.value)
		}
	}
	t.Field("created", e.CreatedAt)
	t.Field("updated", e.UpdatedAt)
	t.Field("updated by", e.UpdatedBy)
}

func newWebhooksPing(s *settings.Settings) *cobra.Command {
	var flags actionFlags
	cmd := &cobra.Command{Use: "ping ID", Short: "Send a webhook.ping event to an endpoint, even if it is disabled", Args: settings.CheckArgs(cobra.ExactArgs(1))}
	withAPI(s, cmd, func(c *adminCall, args []string) error {
		if err := flags.prepare(1); err != nil {
			return err
		}
		ids, err := c.ids(endpointResource, args)
		if err != nil {
			return err
		}
		return c.forEach(endpointResource.noun, ids, flags.key, func(id string) error {
			answer, err := operate.Call(c.ctx, func(ctx context.Context) (client.WebhookAttempt, error) {
				return c.PingWebhookEndpoint(ctx, id, client.Action{Reason: flags.reason}, client.PingWebhookEndpointParams{IdempotencyKey: flags.key})
			})
			if err != nil {
				return err
			}
			a := answer.Value
			if c.json {
				err = operate.PrintJSON(c.out, answer.Body)
			} else if a.Succeeded {
				_, err = fmt.Fprintf(c.out, "endpoint %s answered %d in %s: %s\n", operate.Printable(c.displayName(endpointResource, id)), a.Status, formatMillis(a.DurationMs), operate.Printable(cmp.Or(a.Answer, "nothing")))
			}
			if err == nil && !a.Succeeded {
				err = operate.Failed("the ping was not delivered: "+operate.Printable(a.Error), operate.ExitFailed)
			}
			return err
		})
	})
	flags.register(cmd)
	return cmd
}
