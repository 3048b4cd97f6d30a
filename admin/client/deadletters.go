package client

import (
	"context"
	"iter"
	"strconv"
)

const deadLettersPath = "dead-letters"

func formatSeq(seq int64) string { return strconv.FormatInt(seq, 10) }

// ListDeadLetters returns a page of dead letters, newest first, without payloads.
func (c *Client) ListDeadLetters(ctx context.Context, p ...ListDeadLettersParams) (DeadLetterPage, error) {
	return get[DeadLetterPage](ctx, c, p, deadLettersPath)
}

// DeadLetters iterates over all pages of [Client.ListDeadLetters]. Limit sets the page size.
func (c *Client) DeadLetters(ctx context.Context, p ...ListDeadLettersParams) iter.Seq2[DeadLetter, error] {
	return pages[DeadLetter](ctx, c, p, deadLettersPath)
}

// GetDeadLetter returns a dead letter with its payload.
func (c *Client) GetDeadLetter(ctx context.Context, seq int64) (DeadLetter, error) {
	return get[DeadLetter](ctx, c, nil, deadLettersPath, formatSeq(seq))
}

// ReplayDeadLetter redelivers a dead letter to the subscription in which it failed.
func (c *Client) ReplayDeadLetter(ctx context.Context, seq int64, a ReplayAction, p ...ReplayDeadLetterParams) (Replayed, error) {
	return post[Replayed](ctx, c, a, p, deadLettersPath, formatSeq(seq), "replay")
}

// DiscardDeadLetter removes a dead letter. A subscriber's event stays failed, and a webhook endpoint's counts as skipped.
func (c *Client) DiscardDeadLetter(ctx context.Context, seq int64, a Action, p ...DiscardDeadLetterParams) (DeadLetter, error) {
	return post[DeadLetter](ctx, c, a, p, deadLettersPath, formatSeq(seq), "discard")
}

// ReplayDeadLetters starts a job that replays many dead letters, selected by sequence numbers or a filter. See
// [Client.Wait].
func (c *Client) ReplayDeadLetters(ctx context.Context, b DeadLetterReplayBatch, p ...ReplayDeadLettersParams) (Job, error) {
	return startBatch(ctx, c, b, b.DryRun, p, deadLettersPath, "replay-batch")
}

// PreviewReplayDeadLetters counts what [Client.ReplayDeadLetters] would replay, and changes nothing.
func (c *Client) PreviewReplayDeadLetters(ctx context.Context, b DeadLetterReplayBatch) (BatchPreview, error) {
	b.DryRun = true
	return preview(ctx, c, b, deadLettersPath, "replay-batch")
}

// DiscardDeadLetters starts a job that removes many dead letters, selected by sequence numbers, a filter or a preview.
// See [Client.Wait].
func (c *Client) DiscardDeadLetters(ctx context.Context, b DeadLetterBatch, p ...DiscardDeadLettersParams) (Job, error) {
	return startBatch(ctx, c, b, b.DryRun, p, deadLettersPath, "discard-batch")
}

// PreviewDiscardDeadLetters counts what [Client.DiscardDeadLetters] would remove, and changes nothing.
func (c *Client) PreviewDiscardDeadLetters(ctx context.Context, b DeadLetterBatch) (BatchPreview, error) {
	b.DryRun = true
	return preview(ctx, c, b, deadLettersPath, "discard-batch")
}
