package client

import (
	"context"
	"iter"
)

const flowsPath = "flows"

// ListFlows returns a page of flows, newest first.
func (c *Client) ListFlows(ctx context.Context, p ...ListFlowsParams) (FlowPage, error) {
	return get[FlowPage](ctx, c, p, flowsPath)
}

// Flows iterates over all pages of [Client.ListFlows]. Limit sets the page size.
func (c *Client) Flows(ctx context.Context, p ...ListFlowsParams) iter.Seq2[Flow, error] {
	return pages[Flow](ctx, c, p, flowsPath)
}

// GetFlow returns a flow with its steps, history and data. id is [Flow.Id], not the aggregate id.
func (c *Client) GetFlow(ctx context.Context, id string) (FlowDetail, error) {
	return get[FlowDetail](ctx, c, nil, flowsPath, id)
}

// RetryFlow sends a flow's current request or undo again with a new deadline, or repeats the function that failed.
func (c *Client) RetryFlow(ctx context.Context, id string, a Action, p ...RetryFlowParams) (FlowDetail, error) {
	return post[FlowDetail](ctx, c, a, p, flowsPath, id, "retry")
}

// UndoFlow undoes the steps of an unfinished flow, the current one included.
func (c *Client) UndoFlow(ctx context.Context, id string, d FlowDecision, p ...UndoFlowParams) (FlowDetail, error) {
	return post[FlowDetail](ctx, c, d, p, flowsPath, id, "undo")
}

// SkipFlowUndo passes over the undo of which a flow died, and undoes the earlier steps.
func (c *Client) SkipFlowUndo(ctx context.Context, id string, d FlowDecision, p ...SkipFlowUndoParams) (FlowDetail, error) {
	return post[FlowDetail](ctx, c, d, p, flowsPath, id, "skip-undo")
}

// ResolveFlow closes a dead flow. Nothing more is sent, and neither Done nor Undone runs.
func (c *Client) ResolveFlow(ctx context.Context, id string, d FlowDecision, p ...ResolveFlowParams) (FlowDetail, error) {
	return post[FlowDetail](ctx, c, d, p, flowsPath, id, "resolve")
}
