package client

import (
	"context"
	"iter"
)

const auditPath = "audit"

// ListAudit returns a page of the audit log, newest first.
func (c *Client) ListAudit(ctx context.Context, p ...ListAuditParams) (AuditPage, error) {
	return get[AuditPage](ctx, c, p, auditPath)
}

// Audit iterates over all pages of [Client.ListAudit]. Limit sets the page size.
func (c *Client) Audit(ctx context.Context, p ...ListAuditParams) iter.Seq2[AuditEntry, error] {
	return pages[AuditEntry](ctx, c, p, auditPath)
}

// Trace returns the full history of an id in time order. The id may be that of an event, a command, a saga, an
// aggregate or a trace, or an idempotency key.
func (c *Client) Trace(ctx context.Context, id string) (Trace, error) {
	return get[Trace](ctx, c, nil, "trace", id)
}

// TraceTree returns the requests in which an id occurs, each as a tree of events, their handlers, and the events that
// those wrote. For the tree across services, pass a context from [WithOutbox] with [AllOutboxes].
func (c *Client) TraceTree(ctx context.Context, id string, p ...TraceTreeParams) (TraceTree, error) {
	return get[TraceTree](ctx, c, p, "trace", id, "tree")
}
