package client

import (
	"context"
	"iter"
)

const audit = "audit"

// ListAudit returns a page of the audit log, the newest first.
func (c *Client) ListAudit(ctx context.Context, p ...ListAuditParams) (AuditPage, error) {
	return get[AuditPage](ctx, c, p, audit)
}

// Audit goes through all pages of [Client.ListAudit]. Limit is the size of a page.
func (c *Client) Audit(ctx context.Context, p ...ListAuditParams) iter.Seq2[AuditEntry, error] {
	return pages[AuditEntry](ctx, c, p, audit)
}

// Trace tells the whole life of one id, in order of time: an event's, a command's or a saga's, an idempotency key, an
// aggregate's id or a trace's.
func (c *Client) Trace(ctx context.Context, id string) (Trace, error) {
	return get[Trace](ctx, c, nil, "trace", id)
}
