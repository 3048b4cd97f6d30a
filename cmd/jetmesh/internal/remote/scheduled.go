package remote

import (
	"cmp"
	"context"
	"errors"
	"os"
	"time"

	"github.com/spf13/cobra"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/cmd/jetmesh/internal/settings"
)

var scheduledResource = resource{noun: "event", command: "scheduled", id: "ID", noShow: true}

func newScheduled(s *settings.Settings) *cobra.Command {
	to := operate.TimeFlag{Future: true}
	confirmed := false
	move := newAction(s, scheduledResource, action{name: "move", short: "Reschedule events",
		confirm: func(c *adminCall, _ string) error {
			stdin, ok := c.cmd.InOrStdin().(*os.File)
			if confirmed || to.Relative || to.Time.After(time.Now()) || !ok || !operate.IsTerminal(stdin) {
				return nil
			}
			if err := c.confirm(operate.Time(to.Time) + " has passed. Send at once?"); err != nil {
				return err
			}
			confirmed = true
			return nil
		},
		describe: func(_ *operate.Table, answer any) string {
			if due := answer.(client.Event).NotBefore; due.After(time.Now()) {
				return "is scheduled for " + operate.Time(due)
			}
			return "is due now"
		},
		do: func(ctx context.Context, c *client.Client, id string, a *actionFlags) (any, error) {
			return c.MoveScheduledEvent(ctx, id, client.MoveAction{NotBefore: to.Time, Reason: a.reason}, client.MoveScheduledEventParams{IdempotencyKey: a.idempotencyKey(id)})
		}})
	move.Flags().Var(&to, "to", "a time like 2026-01-31T08:00:00Z, or from now: 0s, 90m, 7d")
	settings.CommandLineOnly(move, "to")
	move.Args = cobra.MatchAll(scheduledResource.oneOrMore(), func(*cobra.Command, []string) error {
		if to.Time.IsZero() {
			return settings.NewUsageError(errors.New("give the new time with --to"))
		}
		return nil
	})
	cancel := newAction(s, scheduledResource, action{name: "cancel", short: "Delete scheduled events", describe: func(*operate.Table, any) string { return "was cancelled" },
		do: func(ctx context.Context, c *client.Client, id string, a *actionFlags) (any, error) {
			return c.CancelScheduledEvent(ctx, id, client.Action{Reason: a.reason}, client.CancelScheduledEventParams{IdempotencyKey: a.idempotencyKey(id)})
		}})
	return newGroup(s, "scheduled", "List, move and cancel scheduled events", newScheduledList(s), move, cancel)
}

func newScheduledList(s *settings.Settings) *cobra.Command {
	var p paging
	var f client.ListScheduledEventsParams
	cmd := &cobra.Command{Use: "ls", Short: "List scheduled events, earliest first", Args: settings.CheckArgs(cobra.NoArgs),
		Long: "List scheduled events, earliest first. On a terminal, the deadlines of flows appear only with a filter, such as --type flow.timer."}
	withAPI(s, cmd, func(c *adminCall, _ []string) error {
		c.remarkOnOutboxes()
		defer c.hintAtOutboxes()
		f.WithoutFlows = c.terminal() && f == client.ListScheduledEventsParams{}
		return listing[client.Event]{
			plural: "scheduled events",
			fetch: func(ctx context.Context, p paging) (any, error) {
				f.Limit, f.Cursor = p.limit, p.cursor
				return c.ListScheduledEvents(ctx, f)
			},
			sparse: f.Tenant != "",
			header: []string{"ID", "DUE", "CONSUMER", "TYPE", "AGGREGATE", "KEY"},
			shown:  []operate.Column{idColumn, typeColumn, aggregateColumn, subscriberColumn, operate.Cut("KEY", 20).Optional(1), operate.Whole("DUE")},
			row: func(e client.Event) []any {
				return []any{e.Id, e.NotBefore, cmp.Or(e.Consumer, "(published)"), e.EventType, operate.DualText{Terminal: e.AggregateId, Piped: e.AggregateType + "/" + e.AggregateId}, e.IdempotencyKey}
			},
		}.run(c, p)
	})
	p.register(cmd)
	registerTenant(cmd, &f.Tenant)
	cmd.Flags().StringVar(&f.Consumer, "subscriber", "", "only events for this subscriber")
	cmd.Flags().StringVar(&f.EventType, "type", "", "only events of this type")
	cmd.Flags().StringVar(&f.AggregateId, "aggregate-id", "", "only events of this aggregate")
	cmd.Flags().StringVar(&f.IdempotencyKey, "key", "", "only the event with this idempotency key")
	settings.CommandLineOnly(cmd, "subscriber", "type", "aggregate-id", "key")
	return cmd
}
