package client

import (
	"context"
	"iter"
)

const commands = "compensation-commands"

// ListCommands returns a page of compensation commands, the newest first, without payloads.
func (c *Client) ListCommands(ctx context.Context, p ...ListCommandsParams) (CommandPage, error) {
	return get[CommandPage](ctx, c, p, commands)
}

// Commands goes through all pages of [Client.ListCommands]. Limit is the size of a page.
func (c *Client) Commands(ctx context.Context, p ...ListCommandsParams) iter.Seq2[Command, error] {
	return pages[Command](ctx, c, p, commands)
}

// GetCommand returns a command whole, with its attempts.
func (c *Client) GetCommand(ctx context.Context, id string) (CommandDetail, error) {
	return get[CommandDetail](ctx, c, nil, commands, id)
}

// SummarizeCommands counts failed and skipped commands in groups.
func (c *Client) SummarizeCommands(ctx context.Context, p ...SummarizeCommandsParams) (CommandSummary, error) {
	return get[CommandSummary](ctx, c, p, commands, "failure-summary")
}

// EnqueueCommand writes a new command. If one with its idempotency key exists, that one is returned and nothing is written.
func (c *Client) EnqueueCommand(ctx context.Context, n CommandNew, p ...EnqueueCommandParams) (CommandEnqueued, error) {
	return post[CommandEnqueued](ctx, c, n, p, commands)
}

// ReplayCommand replays a failed or skipped command.
func (c *Client) ReplayCommand(ctx context.Context, id string, a ReplayAction, p ...ReplayCommandParams) (CommandDetail, error) {
	return post[CommandDetail](ctx, c, a, p, commands, id, "replay")
}

// SkipCommand skips a command, unless it is running or has succeeded.
func (c *Client) SkipCommand(ctx context.Context, id string, a Action, p ...SkipCommandParams) (CommandDetail, error) {
	return post[CommandDetail](ctx, c, a, p, commands, id, "skip")
}

// FailCommand marks a command failed, which counts like a failure of its handler.
func (c *Client) FailCommand(ctx context.Context, id string, a FailAction, p ...FailCommandParams) (CommandDetail, error) {
	return post[CommandDetail](ctx, c, a, p, commands, id, "fail")
}

// RunCommand marks a command running while an operator executes it by hand.
func (c *Client) RunCommand(ctx context.Context, id string, a Action, p ...RunCommandParams) (CommandDetail, error) {
	return post[CommandDetail](ctx, c, a, p, commands, id, "running")
}

// SucceedCommand marks a command succeeded; a skipped one cannot be.
func (c *Client) SucceedCommand(ctx context.Context, id string, a Action, p ...SucceedCommandParams) (CommandDetail, error) {
	return post[CommandDetail](ctx, c, a, p, commands, id, "succeed")
}

// ReplayCommands starts a job that replays many commands, by ids or by a filter. See [Client.Wait].
func (c *Client) ReplayCommands(ctx context.Context, b CommandReplayBatch, p ...ReplayCommandsParams) (Job, error) {
	return batch(ctx, c, b, b.DryRun, p, commands, "replay-batch")
}

// PreviewReplayCommands counts what [Client.ReplayCommands] would replay, and changes nothing.
func (c *Client) PreviewReplayCommands(ctx context.Context, b CommandReplayBatch) (BatchPreview, error) {
	b.DryRun = true
	return preview(ctx, c, b, commands, "replay-batch")
}

// SkipCommands starts a job that skips many commands, by ids, by a filter or by a preview. See [Client.Wait].
func (c *Client) SkipCommands(ctx context.Context, b CommandBatch, p ...SkipCommandsParams) (Job, error) {
	return batch(ctx, c, b, b.DryRun, p, commands, "skip-batch")
}

// PreviewSkipCommands counts what [Client.SkipCommands] would skip, and changes nothing.
func (c *Client) PreviewSkipCommands(ctx context.Context, b CommandBatch) (BatchPreview, error) {
	b.DryRun = true
	return preview(ctx, c, b, commands, "skip-batch")
}

// FailCommands starts a job that marks failed many commands, by ids, by a filter or by a preview. See [Client.Wait].
func (c *Client) FailCommands(ctx context.Context, b CommandFailBatch, p ...FailCommandsParams) (Job, error) {
	return batch(ctx, c, b, b.DryRun, p, commands, "fail-batch")
}

// PreviewFailCommands counts what [Client.FailCommands] would mark, and changes nothing.
func (c *Client) PreviewFailCommands(ctx context.Context, b CommandFailBatch) (BatchPreview, error) {
	b.DryRun = true
	return preview(ctx, c, b, commands, "fail-batch")
}

// SucceedCommands starts a job that marks succeeded many commands, by ids, by a filter or by a preview. See [Client.Wait].
func (c *Client) SucceedCommands(ctx context.Context, b CommandBatch, p ...SucceedCommandsParams) (Job, error) {
	return batch(ctx, c, b, b.DryRun, p, commands, "succeed-batch")
}

// PreviewSucceedCommands counts what [Client.SucceedCommands] would mark, and changes nothing.
func (c *Client) PreviewSucceedCommands(ctx context.Context, b CommandBatch) (BatchPreview, error) {
	b.DryRun = true
	return preview(ctx, c, b, commands, "succeed-batch")
}
