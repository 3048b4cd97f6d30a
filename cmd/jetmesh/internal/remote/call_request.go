package remote

import (
	"context"

	"jetmesh/admin/client"
)

// recordParams matches the header parameters of single-record actions. The client has a separate but identical type for
// each operation.
type recordParams interface {
	~struct {
		IfMatch        client.IfMatch              `json:"If-Match,omitempty,omitzero"`
		IdempotencyKey client.IdempotencyKeyHeader `json:"Idempotency-Key,omitempty,omitzero"`
	}
}

// recordAction adapts a client method to an action on one record. body builds the request body from the flags.
func recordAction[Body, Record any, Params recordParams](method func(*client.Client, context.Context, string, Body, ...Params) (Record, error), body func(*actionFlags) Body) func(context.Context, *client.Client, string, *actionFlags) (any, error) {
	return func(ctx context.Context, c *client.Client, id string, a *actionFlags) (any, error) {
		return method(c, ctx, id, body(a), Params{IfMatch: a.ifMatch, IdempotencyKey: a.idempotencyKey(id)})
	}
}

func (a *actionFlags) plainBody() client.Action { return client.Action{Reason: a.reason} }

func (a *actionFlags) replayBody() client.ReplayAction {
	return client.ReplayAction{Reason: a.reason, ResetRetries: a.resetRetries}
}

func (a *actionFlags) failBody() client.FailAction {
	return client.FailAction{Reason: a.reason, ErrorCode: a.errorCode, ErrorMessage: a.errorMessage}
}

// A bulkRequest selects the records of a bulk action: by ids, by a preview, or else by the filter.
type bulkRequest struct {
	*actionFlags
	ids       []string
	preview   string
	perSecond int

	leaveOutOvertaken bool

	requestCopies bool // see [adminCall.awaitCopies]
	copyCursor    string
}

func (r *bulkRequest) byFilter() bool { return len(r.ids) == 0 && r.preview == "" }

// jobParams matches the header parameters of requests that start a job.
type jobParams interface {
	~struct {
		IdempotencyKey client.IdempotencyKeyHeader `json:"Idempotency-Key,omitempty,omitzero"`
	}
}

// batchAction builds a batch from the client's preview and start methods.
func batchAction[Body any, Params jobParams](preview func(*client.Client, context.Context, Body) (client.BatchPreview, error),
	start func(*client.Client, context.Context, Body, ...Params) (client.Job, error), body func(*bulkRequest) Body) func(*client.Client, bulkRequest) batch {
	return func(c *client.Client, r bulkRequest) batch {
		return batch{
			leaveOutOvertaken: func() { r.leaveOutOvertaken = true },
			preview:           func(ctx context.Context) (client.BatchPreview, error) { return preview(c, ctx, body(&r)) },
			requestCopies: func(ctx context.Context, cursor string) (client.BatchPreview, error) {
				asking := r
				asking.requestCopies, asking.copyCursor = true, cursor
				return preview(c, ctx, body(&asking))
			},
			start: func(ctx context.Context, key, previewID string) (client.Job, error) {
				if previewID != "" {
					r.ids = nil
					r.preview = previewID
				}
				return start(c, ctx, body(&r), Params{IdempotencyKey: key})
			},
		}
	}
}
