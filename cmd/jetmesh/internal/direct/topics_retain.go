package direct

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/engine/outboxname"
	"jetmesh/outbox"
	"jetmesh/outbox/topics"
)

func newTopicsRetain(s *settings.Settings) *cobra.Command {
	var c topicChange
	cmd := &cobra.Command{Use: "retain TYPE DURATION|forever|default", Short: "Set how long an outbox keeps the published events of a type", Args: settings.CheckArgs(cobra.ExactArgs(2)),
		Long: `Set how long the outbox of --database-url keeps the published events of a type, such as 90d.
With default, the relay's --topic-retention applies. Run it for each outbox that publishes the type.

The relay purges older events within minutes, except those that a subscriber still needs.
If the change may purge events at once, the command asks for confirmation.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			eventType := args[0]
			retention, err := topics.ParseRetention(args[1])
			if err != nil {
				return settings.NewUsageError(err)
			}
			return withOperator(s, cmd, func(ctx context.Context, own outbox.Operator) error {
				op := topics.Operator{Mesh: own.Mesh, DB: own.DB, Schema: own.Schema}
				if !c.yes {
					if err := confirmPurge(ctx, cmd, op, eventType, retention); err != nil {
						return err
					}
				}
				ids, err := outbox.Schema(s.Schema).Sources(ctx, own.DB)
				if err != nil {
					return err
				}
				database := map[string]string{ids.Source: own.DB.Config().ConnConfig.Database + "." + s.Schema}
				name := outboxname.Lookup(ctx, own.Mesh.JetStream(), own.Mesh.Names, database)[ids.Source]
				entry := client.AuditEntry{Action: "setTopicRetention", Target: eventType, Outbox: name}
				if err := c.audited(ctx, op.Mesh, entry, func() error { return op.SetRetention(ctx, eventType, retention) }); err != nil {
					return err
				}
				return c.print(cmd, client.TopicRetention{EventType: eventType, Retention: retention.String()},
					fmt.Sprintf("the retention of %s in outbox %s is now %s", eventType, name, retention))
			})
		}}
	c.register(cmd)
	return cmd
}

// confirmPurge asks for confirmation if the new retention would purge existing events. The relay's own retention is
// unknown here, so its default of 7 days is assumed.
func confirmPurge(ctx context.Context, cmd *cobra.Command, op topics.Operator, eventType string, to topics.Retention) error {
	if to == topics.Forever {
		return nil
	}
	keep := time.Duration(to)
	if to == topics.DefaultRetention {
		keep = 7 * 24 * time.Hour
	}
	ids, err := op.Schema.Sources(ctx, op.DB)
	if err != nil {
		return err
	}
	list, err := op.List(ctx)
	for _, t := range list.Topics {
		for _, log := range t.Logs {
			shorter := log.Retention == topics.Forever || keep < time.Duration(log.Retention)
			if t.Type == eventType && ids.Owns(log.Source) && shorter && log.Kept > 0 && op.Mesh.Now().Sub(log.Oldest) > keep {
				return confirm(cmd, fmt.Sprintf("The oldest %s is from %s. Purge expired events permanently?", eventType, operate.Time(log.Oldest)))
			}
		}
	}
	return err
}
