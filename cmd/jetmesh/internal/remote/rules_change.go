package remote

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
	"jetmesh/internal/text/input"
)

const ruleHelp = `

Receivers (--to) that get a few grouped alerts when something needs attention:
  email:ADDRESS      through the admin server's --smtp-address
  slack:URL          an incoming webhook
  teams:URL          a workflow's webhook
  chat:URL           any chat that takes {"text": …}
  pagerduty:KEY      or pagerduty[:URL] with --pagerduty-key-file
  alert:URL          the alert as JSON, signed with --secret-file

Receivers that get JSON for each failure:
  webhook:URL        signed with --secret-file
  subject[:NAME]     in NATS, under mesh.notifications.

Sources (--source):
  all, outbox.dispatch-failed, outbox.compensation-command.failed, saga.dead,
  webhook.endpoint-disabled, subscription.unserved, subscription.unhealthy, relay.stalled,
  outbox.unhealthy`

// ruleFlags are the flags for a rule's fields.
type ruleFlags struct {
	name, source, consumer, recordType string
	secretFile, keyFile                string
	to                                 []string
	window                             time.Duration
	disabled, enabled                  bool
	act                                actionFlags
}

func (f *ruleFlags) register(cmd *cobra.Command, update bool) {
	flags := cmd.Flags()
	flags.StringVar(&f.name, "name", "", "name of the rule")
	flags.StringVar(&f.source, "source", "", "source to report, see above (default for a new rule: all)")
	flags.StringVar(&f.consumer, "subscriber", "", "only failures of this subscriber")
	flags.StringVar(&f.recordType, "type", "", "only failures of this event or command type")
	flags.StringArrayVar(&f.to, "to", nil, "a receiver, see above; may be repeated")
	flags.StringVar(&f.secretFile, "secret-file", "", "file with the secret that signs webhook: and alert: requests")
	flags.StringVar(&f.keyFile, "pagerduty-key-file", "", "file with PagerDuty's integration key")
	flags.DurationVar(&f.window, "dedupe-window", 0, "minimum time between repeats, 1m to 168h (default 1h)")
	flags.BoolVar(&f.disabled, "disabled", false, "disable the rule")
	settings.CommandLineOnly(cmd, "name", "source", "subscriber", "type", "to", "secret-file", "pagerduty-key-file", "dedupe-window", "disabled")
	if update {
		flags.BoolVar(&f.enabled, "enabled", false, "enable the rule")
		settings.CommandLineOnly(cmd, "enabled")
		f.act.hasIfMatch = true
	}
	f.act.register(cmd)
}

// apply sets the fields whose flags were given. A list of receivers replaces the old list.
func (f *ruleFlags) apply(cmd *cobra.Command, r *client.NotificationRuleInput) error {
	given := cmd.Flags().Changed
	for name, field := range map[string]struct{ from, to *string }{
		"name": {&f.name, &r.Name}, "source": {&f.source, &r.Source}, "subscriber": {&f.consumer, &r.Consumer}, "type": {&f.recordType, &r.Type},
	} {
		if given(name) {
			*field.to = *field.from
		}
	}
	var errs []error
	if given("dedupe-window") {
		r.DedupeWindowSeconds = int(f.window / time.Second)
		if r.DedupeWindowSeconds == 0 || f.window%time.Second != 0 {
			errs = append(errs, errors.New("--dedupe-window must be whole seconds, 1m to 168h"))
		}
	}
	if f.enabled && f.disabled {
		errs = append(errs, errors.New("give --enabled or --disabled, not both"))
	}
	if given("disabled") {
		r.Enabled = !f.disabled
	}
	if given("enabled") {
		r.Enabled = f.enabled
	}
	if given("to") {
		r.Receivers = []client.NotificationReceiver{}
		for _, text := range f.to {
			receiver, err := parseReceiver(text)
			errs = append(errs, err)
			r.Receivers = append(r.Receivers, receiver)
		}
	}
	errs = append(errs, setSecret(r, "--secret-file", f.secretFile, input.SigningKey, "webhook", "alert"), setSecret(r, "--pagerduty-key-file", f.keyFile, input.Token, "pagerduty"))
	if err := errors.Join(errs...); err != nil {
		return settings.NewUsageError(err)
	}
	return nil
}

// setSecret reads a secret from file, and sets it on the rule's receivers of the given kinds.
func setSecret(r *client.NotificationRuleInput, flag, file string, as input.SecretKind, kinds ...string) error {
	if file == "" {
		return nil
	}
	secret, err := input.ReadSecret(file, as)
	if err != nil {
		return fmt.Errorf("%s: %w", flag, err)
	}
	err = fmt.Errorf("%s needs a receiver of the kind %s: add one with --to", flag, strings.Join(kinds, " or "))
	for i, to := range r.Receivers {
		if slices.Contains(kinds, receiverKind(to)) {
			r.Receivers[i].Secret = secret
			err = nil
		}
	}
	return err
}

func parseReceiver(text string) (r client.NotificationReceiver, err error) {
	kind, target, _ := strings.Cut(text, ":")
	r.Target = target
	switch kind {
	case "email", "webhook", "subject":
		r.Kind = client.NotificationReceiverKind(kind)
	case "chat":
		r.Kind = "webhook"
		r.Format = "text"
	case "slack", "teams", "alert", "pagerduty":
		r.Kind = "webhook"
		r.Format = client.NotificationReceiverFormat(kind)
		if kind == "pagerduty" && !strings.Contains(target, "://") {
			r.Target = ""
			r.Secret = target
		}
	default: // do not quote the value: it may hold a secret
		return r, errors.New("--to must be email:ADDRESS, slack:URL, teams:URL, chat:URL, pagerduty:KEY, alert:URL, webhook:URL or subject[:NAME]")
	}
	return r, nil
}

func newRulesCreate(s *settings.Settings) *cobra.Command {
	var f ruleFlags
	cmd := &cobra.Command{Use: "create --name NAME --to RECEIVER...", Short: "Create a rule", Long: "Create a rule." + ruleHelp, Args: settings.CheckArgs(cobra.NoArgs)}
	withAPI(s, cmd, func(c *adminCall, _ []string) error {
		if f.name == "" {
			return settings.NewUsageError(errors.New("give --name and --to"))
		}
		r := client.NotificationRuleInput{Enabled: true, Source: "all", Receivers: []client.NotificationReceiver{}}
		if err := errors.Join(f.apply(cmd, &r), f.act.prepare(1)); err != nil {
			return err
		}
		return c.forEach("new rule", []string{f.name}, f.act.key, func(string) error {
			return c.changeRule("was created", func(ctx context.Context) (client.NotificationRule, error) {
				return c.CreateNotificationRule(ctx, r, client.CreateNotificationRuleParams{IdempotencyKey: f.act.key})
			})
		})
	})
	f.register(cmd, false)
	settings.CheckEmpty(cmd, "subscriber", "type")
	return cmd
}

func newRulesUpdate(s *settings.Settings) *cobra.Command {
	var f ruleFlags
	cmd := &cobra.Command{Use: "update NAME", Short: "Change the given fields of a rule", Args: settings.CheckArgs(cobra.ExactArgs(1)),
		Long: `Change the given fields of a rule. --to replaces all receivers.
It is refused if someone else changes the rule meanwhile.` + ruleHelp}
	withAPI(s, cmd, func(c *adminCall, args []string) error {
		ids, err := ruleResource.ids(cmd, args)
		if err != nil {
			return err
		}
		if err := f.act.prepare(1); err != nil {
			return err
		}
		return c.forEach(ruleResource.noun, ids, f.act.key, func(id string) error {
			before, err := operate.Call(c.ctx, func(ctx context.Context) (client.NotificationRule, error) {
				return getRule(c.Client, ctx, id)
			})
			if err != nil {
				return err
			}
			current := before.Value
			r := client.NotificationRuleInput{Name: current.Name, Enabled: current.Enabled, Source: current.Source, Consumer: current.Consumer, Type: current.Type, Receivers: current.Receivers,
				DedupeWindowSeconds: current.DedupeWindowSeconds}
			if err := f.apply(cmd, &r); err != nil {
				return err
			}
			return c.changeRule("was updated", func(ctx context.Context) (client.NotificationRule, error) {
				return c.UpdateNotificationRule(ctx, current.Id, r, client.UpdateNotificationRuleParams{IdempotencyKey: f.act.key, IfMatch: cmp.Or(f.act.ifMatch, before.ETag)})
			})
		})
	})
	f.register(cmd, true)
	return cmd
}

func (c *adminCall) changeRule(result string, change func(context.Context) (client.NotificationRule, error)) error {
	answer, err := operate.Call(c.ctx, change)
	if err != nil {
		return err
	}
	if c.json {
		return operate.PrintJSON(c.out, answer.Body)
	}
	for _, warning := range answer.Value.Warnings {
		c.printHint("warning: %s", operate.Printable(warning))
	}
	_, err = fmt.Fprintf(c.out, "rule %s %s\n", operate.Printable(answer.Value.Id), result)
	return err
}
