package main

import (
	"cmp"
	"context"
	"strings"

	"github.com/spf13/cobra"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
)

func newTrace(s *settings) *cobra.Command {
	cmd := &cobra.Command{Use: "trace ID", Short: "Show the history of one id, in order of time", Args: usage(cobra.ExactArgs(1)),
		Long: `Show the history of one id, in order of time: writes, publishes, attempts, failures and outcomes;
the saga that wrote an event, webhook deliveries, notifications, and operators' actions.

The id is that of an event, a command or a saga, an idempotency key, an aggregate's id, a trace's,
or the Webhook-Id of a batch.`}
	s.onAdmin(cmd, func(c *adminCall, args []string) error {
		ids, err := kind{}.ids(cmd, args)
		if err != nil {
			return err
		}
		var incomplete []string
		err = one(c, func(ctx context.Context) (client.Trace, error) { return c.Trace(ctx, ids[0]) },
			func(t *operate.Table, a operate.Answer[client.Trace]) {
				incomplete = a.Value.Incomplete
				t.Header("TIME", "WHAT", "STATUS", "SUBSCRIPTION", "SUMMARY", "OF")
				t.Piped("TIME", "WHAT", "OF", "SUBSCRIPTION", "STATUS", "SUMMARY")
				for _, i := range a.Value.Items {
					t.Row(operate.PreciseTime(i.At), i.Kind, i.Status, i.Subscription, i.Summary, cmp.Or(i.EventId, i.CommandId, i.SagaId))
				}
			})
		if len(incomplete) > 0 {
			c.note("The trace is incomplete. Missing: %s.", operate.Printable(strings.Join(incomplete, ", ")))
		}
		return operate.About(ids[0], err)
	})
	return s.alone(cmd)
}
