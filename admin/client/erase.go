package client

import "context"

// EraseAggregate starts a job that erases an aggregate's payloads, headers and error texts. With [AllOutboxes] it
// starts one in each outbox, and Asked names the outboxes that started none. A finished job's Erasure is its report.
func (c *Client) EraseAggregate(ctx context.Context, a EraseAction, p ...EraseAggregateParams) (ErasureJobs, error) {
	return post[ErasureJobs](ctx, c, a, p, "erasures")
}

// RetireOutbox removes an outbox that is permanently gone from the mesh, by its name or id. It purges the outcomes that
// the outbox has not read.
func (c *Client) RetireOutbox(ctx context.Context, outbox string, a Action, p ...RetireOutboxParams) (RetiredOutbox, error) {
	return post[RetiredOutbox](ctx, c, a, p, "outboxes", outbox, "retire")
}
