package remote

import (
	"cmp"
	"context"
	"net/http"
	"strings"
	"time"

	"github.com/google/uuid"
	"github.com/spf13/cobra"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/cmd/jetmesh/internal/settings"
)

var ruleResource = resource{noun: "rule", command: "rules", id: "NAME"}

// ruleID resolves a rule's name to its id. It returns an id or an unknown name unchanged, and leaves the error to the
// server.
func ruleID(ctx context.Context, c *client.Client, name string) (string, error) {
	if uuid.Validate(name) == nil {
		return name, nil
	}
	all, err := c.ListNotificationRules(ctx)
	var ids []string
	for _, r := range all.Items {
		if r.Name == name {
			ids = append(ids, r.Id)
		}
	}
	if len(ids) > 1 {
		return "", &client.Error{Problem: client.Problem{Status: http.StatusUnprocessableEntity, Code: client.CodeInvalid,
			Detail: "several rules have this name; give one of their ids: " + strings.Join(ids, ", ")}}
	}
	return append(ids, name)[0], err
}

func getRule(c *client.Client, ctx context.Context, name string) (client.NotificationRule, error) {
	id, err := ruleID(ctx, c, name)
	if err != nil {
		return client.NotificationRule{}, err
	}
	return c.GetNotificationRule(ctx, id)
}

func newRules(s *settings.Settings) *cobra.Command {
	rm := action{name: "rm", short: "Remove rules, and drop their unsent messages", flags: actionFlags{hasIfMatch: true},
		do: func(ctx context.Context, c *client.Client, name string, a *actionFlags) (any, error) {
			id, err := ruleID(ctx, c, name)
			if err != nil {
				return nil, err
			}
			return c.DeleteNotificationRule(ctx, id, client.DeleteNotificationRuleParams{IdempotencyKey: a.idempotencyKey(id), IfMatch: a.ifMatch})
		},
		describe: func(*operate.Table, any) string { return "was removed" }}
	return newGroup(s, "rules", "Manage the rules that notify people of failures",
		newRulesList(s), newShow(s, ruleResource, "Show rules, by name or id", getRule, showRule), newRulesCreate(s), newRulesUpdate(s), newAction(s, ruleResource, rm), newRulesTest(s))
}

func newRulesList(s *settings.Settings) *cobra.Command {
	cmd := &cobra.Command{Use: "ls", Short: "List all rules, oldest first", Args: settings.CheckArgs(cobra.NoArgs)}
	return withAPI(s, cmd, func(c *adminCall, _ []string) error {
		return printOne(c, c.ListNotificationRules, func(t *operate.Table, a operate.Answer[client.NotificationRuleList]) {
			t.Header("ID", "NAME", "ENABLED", "SOURCE", "RECEIVERS", "CONSUMER", "TYPE", "WINDOW")
			t.Piped("ID", "NAME", "ENABLED", "SOURCE", "CONSUMER", "TYPE", "RECEIVERS", "WINDOW")
			t.Terminal(operate.Whole("NAME"), idUnlessNamed(a.Value.Items, func(r client.NotificationRule) string { return r.Name }), operate.Whole("ENABLED"), operate.Cut("SOURCE", 16),
				subscriberColumn.Optional(1), typeColumn.Optional(2), operate.Cut("RECEIVERS", 24), operate.Whole("WINDOW").Optional(3))
			for _, r := range a.Value.Items {
				var to []string
				for _, receiver := range r.Receivers {
					to = append(to, receiverText(receiver))
				}
				t.Row(r.Id, r.Name, yesNo(r.Enabled), r.Source, operate.Clip(strings.Join(to, " "), 80), r.Consumer, r.Type, formatDedupeWindow(r))
			}
		})
	})
}

// idUnlessNamed returns the column of ids for records that commands also take by name. It is no column unless two
// records share a name.
func idUnlessNamed[Row any](rows []Row, nameOf func(Row) string) operate.Column {
	seen := map[string]bool{}
	for _, row := range rows {
		if seen[nameOf(row)] {
			return idColumn
		}
		seen[nameOf(row)] = true
	}
	return operate.Column{}
}

func showRule(t *operate.Table, a operate.Answer[client.NotificationRule]) {
	r := a.Value
	t.Field("id", r.Id)
	t.Field("etag", a.ETag)
	t.Field("name", r.Name)
	t.Field("enabled", yesNo(r.Enabled))
	t.Field("source", r.Source)
	t.Field("consumer", cmp.Or(r.Consumer, "all"))
	t.Field("type", cmp.Or(r.Type, "all"))
	for _, to := range r.Receivers {
		text := receiverText(to)
		if to.Secret != "" && to.Format != "pagerduty" {
			text += " (signed)"
		}
		t.Field("receiver", text)
	}
	t.Field("dedupe window", formatDedupeWindow(r))
	t.Field("created", r.CreatedAt)
	t.Field("updated", r.UpdatedAt)
	t.Field("updated by", r.UpdatedBy)
}

func yesNo(b bool) string {
	if b {
		return "yes"
	}
	return "no"
}

func formatDedupeWindow(r client.NotificationRule) string {
	return (time.Duration(r.DedupeWindowSeconds) * time.Second).String()
}

func receiverKind(r client.NotificationReceiver) string {
	switch r.Format {
	case "", "json":
		return string(r.Kind)
	case "text":
		return "chat"
	}
	return string(r.Format)
}

// receiverText formats a receiver in the syntax of --to.
func receiverText(r client.NotificationReceiver) string {
	kind := receiverKind(r)
	if r.Target == "" {
		return kind
	}
	return kind + ":" + r.Target
}

func newRulesTest(s *settings.Settings) *cobra.Command {
	var flags actionFlags
	cmd := &cobra.Command{Use: "test NAME", Short: "Send a test to each receiver of a rule, even if it is disabled", Args: settings.CheckArgs(cobra.ExactArgs(1))}
	withAPI(s, cmd, func(c *adminCall, args []string) error {
		ids, err := ruleResource.ids(cmd, args)
		if err != nil {
			return err
		}
		if err := flags.prepare(1); err != nil {
			return err
		}
		answer, err := operate.Call(c.ctx, func(ctx context.Context) (client.NotificationTest, error) {
			id, err := ruleID(ctx, c.Client, ids[0])
			if err != nil {
				return client.NotificationTest{}, err
			}
			return c.TestNotificationRule(ctx, id, client.Action{Reason: flags.reason}, client.TestNotificationRuleParams{IdempotencyKey: flags.key})
		})
		if err != nil {
			return operate.WithTarget("rule "+ids[0], err)
		}
		if len(answer.Value.Items) == 0 {
			c.printHint("warning: the rule has no receiver; add one with jetmesh rules update --to")
		}
		failed := 0
		table := operate.NewTable(c.out, "KIND", "TARGET", "SENT", "ERROR")
		for _, r := range answer.Value.Items {
			if !r.Sent {
				failed++
			}
			table.Row(r.Kind, r.Target, yesNo(r.Sent), r.Error)
		}
		if c.json {
			err = operate.PrintJSON(c.out, answer.Body)
		} else {
			err = table.Flush()
		}
		switch {
		case err != nil || failed == 0:
			return err
		case failed < len(answer.Value.Items):
			return operate.Partial("the test did not reach every receiver")
		}
		return operate.Failed("the test reached no receiver", operate.ExitFailed)
	})
	flags.register(cmd)
	return cmd
}
