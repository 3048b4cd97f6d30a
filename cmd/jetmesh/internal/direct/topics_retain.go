package direct

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/cmd/jetmesh/internal/remote"
	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/engine/outboxname"
	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/operator"
	"jetmesh/internal/operator/topics"
	"jetmesh/internal/text/spelling"
	"jetmesh/outbox"
)

func newTopicsRetain(s *settings.Settings) *cobra.Command {
	var c topicChange
	var everywhere bool
	cmd := &cobra.Command{Use: "retain TYPE DURATION|forever|default", Short: "Set how long an outbox keeps the published events of a type", Args: settings.CheckArgs(cobra.ExactArgs(2)),
		Long: `Set how long the outbox of --database-url keeps the published events of a type, such as 90d.
With default, the relay's --topic-retention applies. The command names the other outboxes that
publish the type. --all-outboxes reaches them through the admin server at --admin-url.

The relay purges older events within minutes, except those that a subscriber still needs, or for
which its code declares a longer retention. One that the code no longer declares ends now.
If the change may purge events at once, the command asks for confirmation.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			eventType := args[0]
			retention, err := topics.ParseRetention(args[1])
			if err != nil {
				return settings.NewUsageError(err)
			}
			if everywhere {
				return retainEverywhere(s, cmd, c, eventType, retention)
			}
			return withOperator(s, cmd, func(ctx context.Context, own operator.Operator) error {
				op := topics.Operator{Mesh: own.Mesh, DB: own.DB, Schema: outbox.Schema(own.Schema)}
				ids, err := operator.Schema(s.Schema).Sources(ctx, own.DB)
				if err != nil {
					return err
				}
				var warnings []string
				list, err := op.List(ctx)
				if err == nil {
					warnings = unknownTypeWarning(list, eventType, retention)
				} else if c.yes || retention == topics.Forever { // the list serves only the checks
					err = nil
				}
				warnings = append(warnings, longerDeclarations(list, ids.Owns, eventType, retention)...)
				if err == nil && !c.yes {
					err = confirmPurge(cmd, list, ids.Owns, op.Mesh.Now(), eventType, retention)
				}
				if err != nil {
					return err
				}
				others, err := subscribers.Open(own.Mesh.JetStream(), own.Mesh.Names).OtherPublishers(ctx, eventType, ids.Owns)
				if err != nil {
					return err
				}
				database := map[string]string{ids.Source: own.DB.Config().ConnConfig.Database + "." + s.Schema}
				name := outboxname.Lookup(ctx, own.Mesh.JetStream(), own.Mesh.Names, database)[ids.Source]
				entry := client.AuditEntry{Action: "setTopicRetention", Target: eventType, Outbox: name}
				if err := audited(ctx, cmd, op.Mesh, entry, func() error { return op.SetRetention(ctx, eventType, retention) }); err != nil {
					return err
				}
				lines := []string{fmt.Sprintf("the retention of %s in outbox %s is now %s", eventType, name, retention)}
				if len(others) > 0 {
					lines = append(lines, fmt.Sprintf("These outboxes publish it too, and keep their own retention: %s. Give --all-outboxes to reach them.", strings.Join(others, ", ")))
				}
				set := client.TopicRetention{EventType: eventType, Retention: retention.String()}
				if len(others) > 0 {
					set.OtherOutboxes = &others
				}
				return c.print(cmd, retentionSet{set, warnings}, append(lines, warnings...)...)
			})
		}}
	c.register(cmd)
	cmd.Flags().BoolVar(&everywhere, "all-outboxes", false, "set it in every outbox, through the admin API")
	settings.CommandLineOnly(cmd, "all-outboxes")
	s.Admin.RegisterConnection(cmd.Flags())
	return cmd
}

func retainEverywhere(s *settings.Settings, cmd *cobra.Command, c topicChange, eventType string, retention topics.Retention) error {
	api, err := remote.NewClient(s, nil)
	if err != nil {
		return err
	}
	defer api.Close()
	var list topics.Listing
	listed, err := operate.Call(cmd.Context(), api.ListTopics)
	if err == nil {
		err = json.Unmarshal(listed.Body, &list)
	}
	var warnings []string
	if err == nil {
		warnings = unknownTypeWarning(list, eventType, retention)
	} else if c.yes { // the list serves only the checks, and the token may lack its permission
		err = nil
	}
	all := func(string) bool { return true }
	warnings = append(warnings, longerDeclarations(list, all, eventType, retention)...)
	if err == nil && !c.yes {
		err = confirmPurge(cmd, list, all, time.Now(), eventType, retention)
	}
	if err != nil {
		return err
	}
	answer, err := operate.Call(client.WithOutbox(cmd.Context(), client.AllOutboxes), func(ctx context.Context) (client.TopicRetention, error) {
		return api.SetTopicRetention(ctx, eventType, client.TopicRetentionAction{Retention: retention.String(), Reason: c.reason})
	})
	if err != nil {
		return err
	}
	var lines, missing []string
	for _, o := range *cmp.Or(answer.Value.Asked, new([]client.OutboxAnswer)) {
		text := fmt.Sprintf("the retention of %s in outbox %s is now %s", eventType, o.Name, retention)
		if !o.Answered {
			text = fmt.Sprintf("outbox %s did not answer: %s", o.Name, o.Detail)
			missing = append(missing, o.Name)
		}
		lines = append(lines, operate.Printable(text))
	}
	if err := c.print(cmd, retentionSet{answer.Value, warnings}, append(lines, warnings...)...); err != nil || len(missing) == 0 {
		return err
	}
	return operate.Partial("not set in outbox " + strings.Join(missing, ", "))
}

// A retentionSet is what -o json prints.
type retentionSet struct {
	client.TopicRetention
	Warnings []string `json:"warnings,omitempty"`
}

// unknownTypeWarning only warns, because a deploy may set the retention before the first event.
func unknownTypeWarning(list topics.Listing, eventType string, to topics.Retention) []string {
	known := map[string]bool{}
	for _, t := range list.Topics {
		if t.Type == eventType && to == topics.DefaultRetention { // this undoes a mistake
			return nil
		}
		if t.Published > 0 || len(t.Subscribers) > 0 {
			known[t.Type] = true
		}
	}
	if known[eventType] {
		return nil
	}
	text := "no outbox has reported an event of type " + eventType + ", and nobody subscribes to it"
	near := spelling.ClosestType(eventType, known)
	if near == "" {
		return []string{operate.Printable("Warning: " + text + ".")}
	}
	return []string{operate.Printable("Warning: " + text + "; did you mean " + near + "?")}
}

// longerDeclarations warns of each subscriber whose code overrules the new retention in one of the chosen outboxes.
func longerDeclarations(list topics.Listing, chosen func(source string) bool, eventType string, to topics.Retention) (warnings []string) {
	i := slices.IndexFunc(list.Topics, func(t topics.Topic) bool { return t.Type == eventType })
	if i < 0 || to == topics.Forever {
		return nil
	}
	var defaults []topics.Retention
	for _, log := range list.Topics[i].Logs {
		if chosen(log.Source) {
			defaults = append(defaults, log.DefaultRetention)
		}
	}
	if to == topics.DefaultRetention && len(defaults) > 0 {
		to = slices.Min(defaults)
	}
	for _, s := range list.Topics[i].Subscribers {
		if s.DeclaredRetention == topics.Forever || s.DeclaredRetention > max(to, 0) {
			warnings = append(warnings, operate.Printable(fmt.Sprintf(
				"Warning: subscriber %s declares the retention %s, which still holds. Lower Retention in its code, deploy, and repeat this.", s.Consumer, s.DeclaredRetention)))
		}
	}
	return warnings
}

// confirmPurge asks for confirmation if the new retention may purge existing events of the chosen outboxes.
func confirmPurge(cmd *cobra.Command, list topics.Listing, chosen func(source string) bool, now time.Time, eventType string, to topics.Retention) error {
	if to == topics.Forever {
		return nil
	}
	logs := map[string]topics.Log{}
	for _, t := range list.Topics {
		for _, log := range t.Logs {
			if t.Type == eventType {
				logs[log.Source] = log
			}
		}
	}
	for _, o := range list.Outboxes {
		log, listed := logs[o.Source]
		keep := cmp.Or(to, log.DefaultRetention) // 0 if the relay does not tell, so that any event counts
		shorter := o.Stale || log.Retention == topics.Forever || keep < log.Retention
		switch {
		case !chosen(o.Source):
		case !listed && o.OmittedTypes > 0:
			return confirm(cmd, fmt.Sprintf("Outbox %s has too many types to report on %s. Purge expired events permanently?", operate.Printable(o.Name), eventType))
		case shorter && log.Kept > 0 && now.Sub(log.Oldest) > time.Duration(keep):
			return confirm(cmd, fmt.Sprintf("The oldest %s is from %s. Purge expired events permanently?", eventType, operate.Time(log.Oldest)))
		}
	}
	return nil
}
