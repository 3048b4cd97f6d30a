package client

import (
	"context"
	"iter"
)

const commandsPath = "compensation-commands"

// ListCommands returns a page of compensation commands, newest first, without payloads.
func (c *Client) ListCommands(ctx context.Context, p ...ListCommandsParams) (CommandPage, error) {
	return get[CommandPage](ctx, c, p, commandsPath)
}

// Commands iterates over all pages of [Client.ListCommands]. Limit sets the page size.
func (c *Client) Commands(ctx context.Context, p ...ListCommandsParams) iter.Seq2[Command, error] {
	return pages[Command](ctx, c, p, commandsPath)
}

// GetCommand returns a command with its payload and attempts.
func (c *Client) GetCommand(ctx context.Context, id string) (CommandDetail, error) {
	return get[CommandDetail](ctx, c, nil, commandsPath, id)
}

// SummarizeCommands counts failed and skipped commands in groups.
func (c *Client) SummarizeCommands(ctx context.Context, p ...SummarizeCommandsParams) (CommandSummary, error) {
	return get[CommandSummary](ctx, c, p, commandsPath, "failure-summary")
}

// EnqueueCommand creates a command. If a command with the same idempotency key exists, it returns that command instead.
func (c *Client) EnqueueCommand(ctx context.Context, n CommandNew, p ...EnqueueCommandParams) (CommandEnqueued, error) {
	return post[CommandEnqueued](ctx, c, n, p, commandsPath)
}

// ReplayCommand replays a failed or skipped command.
func (c *Client) ReplayCommand(ctx context.Context, id string, a ReplayAction, p ...ReplayCommandParams) (CommandDetail, error) {
	return post[CommandDetail](ctx, c, a, p, commandsPath, id, "replay")
}

// SkipCommand skips a command, unless it is running or has succeeded.
func (c *Client) SkipCommand(ctx context.Context, id string, a Action, p ...SkipCommandParams) (CommandDetail, error) {
	return post[CommandDetail](ctx, c, a, p, commandsPath, id, "skip")
}

// FailCommand marks a command as failed, as if its handler had failed.
func (c *Client) FailCommand(ctx context.Context, id string, a FailAction, p ...FailCommandParams) (CommandDetail, error) {
	return post[CommandDetail](ctx, c, a, p, commandsPath, id, "fail")
}

// RunCommand marks a command as running while an operator executes it by hand.
func (c *Client) RunCommand(ctx context.Context, id string, a Action, p ...RunCommandParams) (CommandDetail, error) {
	return post[CommandDetail](ctx, c, a, p, commandsPath, id, "running")
}

// SucceedCommand marks a command as succeeded. It fails for a skipped command.
func (c *Client) SucceedCommand(ctx context.Context, id string, a Action, p ...SucceedCommandParams) (CommandDetail, error) {
	return post[CommandDetail](ctx, c, a, p, commandsPath, id, "succeed")
}

// ReplayCommands starts a job that replays many commands, selected by ids or a filter. See [Client.Wait].
func (c *Client) ReplayCommands(ctx context.Context, b CommandReplayBatch, p ...ReplayCommandsParams) (Job, error) {
	return startBatch(ctx, c, b, b.DryRun, p, commandsPath, "replay-batch")
}

// PreviewReplayCommands counts what [Client.ReplayCommands] would replay, and changes nothing.
func (c *Client) PreviewReplayCommands(ctx context.Context, b CommandReplayBatch) (BatchPreview, error) {
	b.DryRun = true
	return preview(ctx, c, b, commandsPath, "replay-batch")
}

// SkipCommands starts a job that skips many commands, selected by ids, a filter or a preview. See [Client.Wait].
func (c *Client) SkipCommands(ctx context.Context, b CommandBatch, p ...SkipCommandsParams) (Job, error) {
	return startBatch(ctx, c, b, b.DryRun, p, commandsPath, "skip-batch")
}

// PreviewSkipCommands counts what [Client.SkipCommands] would skip, and changes nothing.
func (c *Client) PreviewSkipCommands(ctx context.Context, b CommandBatch) (BatchPreview, error) {
	b.DryRun = true
	return preview(ctx, c, b, commandsPath, "skip-batch")
}

// FailCommands starts a job that marks many commands as failed, selected by ids, a filter or a preview. See
// [Client.Wait].
func (c *Client) FailCommands(ctx context.Context, b CommandFailBatch, p ...FailCommandsParams) (Job, error) {
	return startBatch(ctx, c, b, b.DryRun, p, commandsPath, "fail-batch")
}

// PreviewFailCommands counts what [Client.FailCommands] would mark, and changes nothing.
func (c *Client) PreviewFailCommands(ctx context.Context, b CommandFailBatch) (BatchPreview, error) {
	b.DryRun = true
	return preview(ctx, c, b, commandsPath, "fail-batch")
}

// SucceedCommands starts a job that marks many commands as succeeded, selected by ids, a filter or a preview. See
// [Client.Wait].
func (c *Client) SucceedCommands(ctx context.Context, b CommandBatch, p ...SucceedCommandsParams) (Job, error) {
	return startBatch(ctx, c, b, b.DryRun, p, commandsPath, "succeed-batch")
}

// PreviewSucceedCommands counts what [Client.SucceedCommands] would mark, and changes nothing.
func (c *Client) PreviewSucceedCommands(ctx context.Context, b CommandBatch) (BatchPreview, error) {
	b.DryRun = true
	return preview(ctx, c, b, commandsPath, "succeed-batch")
}
