package remote

import (
	"context"

	"github.com/spf13/cobra"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/cmd/jetmesh/internal/settings"
)

func newCommands(s *settings.Settings) *cobra.Command {
	get := (*client.Client).GetCommand
	running := action{name: "running", short: "Mark commands running while an operator executes them by hand", flags: actionFlags{hasIfMatch: true},
		do: recordAction((*client.Client).RunCommand, (*actionFlags).plainBody)}
	cmd := newGroup(s, "commands", "Inspect, replay and skip compensation commands",
		newCommandsList(s),
		newShow(s, commandResource, "Show commands in full, with their attempts", get, showCommand),
		newCommandsSummary(s),
		newCommandsEnqueue(s),
		newCommandsReplay(s),
		newCommandsSkip(s),
		newCommandsFail(s),
		newAction(s, commandResource, running),
		newCommandsMarkHandled(s),
	)
	completeNames(s, cmd)
	return cmd
}

func newCommandsList(s *settings.Settings) *cobra.Command {
	var f recordFilter
	var p paging
	cmd := &cobra.Command{Use: "ls", Short: "List commands, newest first", Args: settings.CheckArgs(cobra.NoArgs)}
	withAPI(s, cmd, func(c *adminCall, _ []string) error {
		if err := f.checkCommandStatus(c); err != nil {
			return err
		}
		return listing[client.Command]{
			plural: "commands",
			fetch:  f.commandPages(c),
			sparse: f.keepsCommand() != nil,
			keep:   f.keepsCommand(),
			header: []string{"ID", "STATUS", "CREATED", "TYPE", "AGGREGATE", "CONSUMER", "RETRIES", "NEXT RETRY", "ERROR"},
			piped:  []string{"ID", "CONSUMER", "TYPE", "AGGREGATE", "STATUS", "RETRIES", "NEXT RETRY", "ERROR", "CREATED"},
			shown:  recordColumns(f.commandStatus() == "failed"),
			row: func(e client.Command) []any {
				return []any{e.Id, stateCell(e.Status, e.NextRetryAt), e.CreatedAt, e.CommandType, aggregateCell(e.AggregateType, e.AggregateId), e.Consumer, attemptsCell(e.Status, e.RetryCount, e.MaxRetries), e.NextRetryAt, errorCell(e.ErrorCode, e.ErrorMessage)}
			},
		}.run(c, p)
	})
	f.register(cmd, "commandType", commandStates)
	p.register(cmd)
	return cmd
}

func newCommandsSummary(s *settings.Settings) *cobra.Command {
	var f recordFilter
	cmd := &cobra.Command{Use: "summary", Short: "Count failing and skipped commands by subscriber, type, aggregate type and status", Args: settings.CheckArgs(cobra.NoArgs)}
	withAPI(s, cmd, func(c *adminCall, _ []string) error {
		var freshness client.Freshness
		err := printOne(c, func(ctx context.Context) (client.CommandSummary, error) {
			return c.SummarizeCommands(ctx, client.SummarizeCommandsParams{Consumer: f.consumer, CommandType: f.recordType, AggregateType: f.aggregateType})
		}, func(t *operate.Table, a operate.Answer[client.CommandSummary]) {
			freshness = a.Value.Freshness
			t.Header("CONSUMER", "TYPE", "AGGREGATE TYPE", "STATUS", "TOTAL", "RETRYABLE", "EXHAUSTED", "LAST UPDATED")
			t.Terminal(summaryColumns...)
			for _, g := range a.Value.Groups {
				t.Row(g.Consumer, g.CommandType, g.AggregateType, groupStateCell(g.Status), g.Total, g.Retryable, g.Exhausted, g.LastUpdatedAt)
			}
		})
		c.warnIfStale(err, freshness)
		return err
	})
	f.registerGroup(cmd, "commandType")
	return cmd
}

func newCommandsEnqueue(s *settings.Settings) *cobra.Command {
	return newEnqueue(s, "command", func(ctx context.Context, c *client.Client, key string, n *recordFlags) (enqueueResult, error) {
		e, err := c.EnqueueCommand(ctx, client.CommandNew{Consumer: n.consumer, CommandType: n.recordType, AggregateType: n.aggregateType, AggregateId: n.aggregateID, IdempotencyKey: n.key,
			TraceId: n.traceID, MaxRetries: n.retries(), NotBefore: n.notBefore.Time, ContentType: n.contentType, Headers: n.headers, Payload: n.json, PayloadBase64: n.base64},
			client.EnqueueCommandParams{IdempotencyKey: key})
		return enqueueResult{e.Existing, e.Differs, e.Record.Id, e.Record}, err
	})
}
