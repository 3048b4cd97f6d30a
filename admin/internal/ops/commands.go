package ops

import (
	"cmp"
	"context"
	"errors"
	"strconv"
	"time"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/access"
	"jetmesh/admin/internal/handler"
	"jetmesh/admin/internal/render"
	"jetmesh/saga/command"
)

// ListCommands returns a page of compensation commands, newest first, without payloads.
func (s *Handlers) ListCommands(ctx context.Context, r handler.In[client.ListCommandsParams, handler.None]) (handler.Out, error) {
	p, limit := r.Params, cmp.Or(r.Params.Limit, 50)
	page, next, fresh, err := s.CommandView.List(command.Filter{
		Status: string(p.Status), Consumer: p.Consumer, Type: p.CommandType, AggregateType: p.AggregateType, AggregateID: p.AggregateId,
		IdempotencyKey: p.IdempotencyKey, TraceID: p.TraceId, CreatedFrom: p.CreatedFrom, CreatedTo: p.CreatedTo,
	}, limit, p.Cursor)
	if err != nil {
		return handler.Out{}, err
	}
	freshness, err := render.Freshness(fresh, "commands")
	if err != nil {
		return handler.Out{}, err
	}
	answer := client.CommandPage{Items: make([]client.Command, len(page)), NextCursor: next, Freshness: freshness}
	for i := range page {
		answer.Items[i] = commandOf(&page[i])
	}
	s.HiddenByOutbox(ctx).All.Hide(answer.Items)
	return handler.Out{Body: answer}, nil
}

// SummarizeCommands counts failed and skipped commands by consumer, type and status.
func (s *Handlers) SummarizeCommands(_ context.Context, r handler.In[client.SummarizeCommandsParams, handler.None]) (handler.Out, error) {
	groups, fresh := s.CommandView.Summarize(command.Filter{Consumer: r.Params.Consumer, Type: r.Params.CommandType, AggregateType: r.Params.AggregateType})
	freshness, err := render.Freshness(fresh, "commands")
	if err != nil {
		return handler.Out{}, err
	}
	answer := client.CommandSummary{Freshness: freshness}
	answer.Groups = make([]struct {
		AggregateType string    `json:"aggregateType"`
		CommandType   string    `json:"commandType"`
		Consumer      string    `json:"consumer"`
		Exhausted     int       `json:"exhausted"`
		LastUpdatedAt time.Time `json:"lastUpdatedAt"`
		Retryable     int       `json:"retryable"`
		Status        string    `json:"status"`
		Total         int       `json:"total"`
	}, len(groups))
	for i, g := range groups {
		to := &answer.Groups[i]
		to.AggregateType = g.AggregateType
		to.CommandType = g.Type
		to.Consumer = g.Consumer
		to.Status = g.Status
		to.Total = g.Total
		to.Retryable = g.Retryable
		to.Exhausted = g.Exhausted
		to.LastUpdatedAt = g.LastUpdatedAt
	}
	return handler.Out{Body: answer}, nil
}

// EnqueueCommand stores a compensation command. For a repeat, it returns the existing command.
func (s *Handlers) EnqueueCommand(ctx context.Context, r handler.In[client.EnqueueCommandParams, client.CommandNew]) (handler.Out, error) {
	b := r.Body
	payload, err := render.DecodePayload(b.Payload, b.PayloadBase64)
	if err != nil {
		return handler.Out{}, err
	}
	cmd := command.Command{
		Consumer: b.Consumer, Type: b.CommandType, AggregateType: b.AggregateType, AggregateID: b.AggregateId, IdempotencyKey: b.IdempotencyKey,
		Payload: payload, ContentType: b.ContentType, Headers: b.Headers, TraceID: b.TraceId, MaxRetries: maxRetriesOf(b.MaxRetries), NotBefore: b.NotBefore,
	}
	done, err := s.Commands.Enqueue(ctx, cmd)
	if err != nil {
		return handler.Out{}, err
	}
	if s.CommandKeeper != nil {
		revision, err := s.CommandKeeper.Keep(context.WithoutCancel(ctx), done.Command.ID)
		if err != nil {
			s.Mesh.Logger().Debug().Err(err).Msg("cannot copy a command to Postgres; retrying later")
		}
		done.Revision = cmp.Or(revision, done.Revision)
	}
	body := client.CommandEnqueued{Record: s.commandDetailOf(ctx, &done.Command), Existing: done.Existed, Differs: done.Differs}
	if done.Existed {
		return handler.Out{ETag: revisionETag(done.Revision), Body: body}, nil
	}
	return handler.Out{Status: 201, ETag: revisionETag(done.Revision), Body: body}, nil
}

func revisionETag(revision uint64) string { return handler.ETag(strconv.FormatUint(revision, 10)) }

// GetCommand returns one command with its payload and attempts.
func (s *Handlers) GetCommand(ctx context.Context, r handler.In[handler.None, handler.None]) (handler.Out, error) {
	cmd, revision, err := s.Commands.Get(ctx, r.Id)
	if err != nil {
		return handler.Out{}, err
	}
	return handler.Out{ETag: revisionETag(revision), Body: s.commandDetailOf(ctx, &cmd)}, nil
}

// DecideCommand applies op (replay, skip…) to a command if its ETag matches If-Match. It returns the command and its
// new ETag.
func (s *Handlers) DecideCommand(ctx context.Context, id, ifMatch string, a command.Action,
	op func(context.Context, string, command.Action) (command.Command, uint64, error)) (detail client.CommandDetail, tag string, err error) {
	a.By = access.ActorOf(ctx).Name
	if ifMatch != "" {
		_, revision, err := s.Commands.Get(ctx, id)
		if err == nil {
			err = handler.CheckMatch(ifMatch, strconv.FormatUint(revision, 10))
		}
		if err != nil {
			return client.CommandDetail{}, "", err
		}
		a.Revision = revision
	}
	cmd, revision, err := op(ctx, id, a)
	if ifMatch != "" && errors.Is(err, command.ErrConflict) {
		err = cmp.Or(handler.CheckMatch(ifMatch, strconv.FormatUint(revision, 10)), err) // the action failed, so return an error even if If-Match matches now
	}
	if err != nil {
		return client.CommandDetail{}, "", err
	}
	return s.commandDetailOf(ctx, &cmd), revisionETag(revision), nil
}

// RunCommand marks a command as running, because an operator is carrying it out by hand.
func (s *Handlers) RunCommand(ctx context.Context, r handler.In[client.RunCommandParams, client.Action]) (handler.Out, error) {
	body, tag, err := s.DecideCommand(ctx, r.Id, r.Params.IfMatch, command.Action{Reason: r.Body.Reason}, s.Commands.Running)
	if err != nil {
		return handler.Out{}, err
	}
	return handler.Out{ETag: tag, Body: body}, nil
}

// SucceedCommand marks a command as succeeded.
func (s *Handlers) SucceedCommand(ctx context.Context, r handler.In[client.SucceedCommandParams, client.Action]) (handler.Out, error) {
	body, tag, err := s.DecideCommand(ctx, r.Id, r.Params.IfMatch, command.Action{Reason: r.Body.Reason}, s.Commands.Succeed)
	if err != nil {
		return handler.Out{}, err
	}
	return handler.Out{ETag: tag, Body: body}, nil
}

// FailCommand marks a command as failed, as if its handler had failed.
func (s *Handlers) FailCommand(ctx context.Context, r handler.In[client.FailCommandParams, client.FailAction]) (handler.Out, error) {
	a := command.Action{Reason: r.Body.Reason, ErrorCode: r.Body.ErrorCode, ErrorMessage: r.Body.ErrorMessage}
	body, tag, err := s.DecideCommand(ctx, r.Id, r.Params.IfMatch, a, s.Commands.Fail)
	if err != nil {
		return handler.Out{}, err
	}
	return handler.Out{ETag: tag, Body: body}, nil
}

// ReplayCommand makes a failed or skipped command pending again.
func (s *Handlers) ReplayCommand(ctx context.Context, r handler.In[client.ReplayCommandParams, client.ReplayAction]) (handler.Out, error) {
	a := command.Action{Reason: r.Body.Reason, ResetRetries: r.Body.ResetRetries}
	body, tag, err := s.DecideCommand(ctx, r.Id, r.Params.IfMatch, a, s.Commands.Replay)
	if err != nil {
		return handler.Out{}, err
	}
	return handler.Out{ETag: tag, Body: body}, nil
}

// SkipCommand marks a command as skipped.
func (s *Handlers) SkipCommand(ctx context.Context, r handler.In[client.SkipCommandParams, client.Action]) (handler.Out, error) {
	body, tag, err := s.DecideCommand(ctx, r.Id, r.Params.IfMatch, command.Action{Reason: r.Body.Reason}, s.Commands.Skip)
	if err != nil {
		return handler.Out{}, err
	}
	return handler.Out{ETag: tag, Body: body}, nil
}

func commandOf(c *command.Command) client.Command {
	message, _ := render.SplitStack(c.ErrorMessage) // drop a panic's stack trace here: the attempt shows it
	return client.Command{
		Id: c.ID, Consumer: c.Consumer, CommandType: c.Type, AggregateType: c.AggregateType, AggregateId: c.AggregateID, IdempotencyKey: c.IdempotencyKey,
		TraceId: c.TraceID, Status: client.CommandStatus(c.Status), RetryCount: c.RetryCount, MaxRetries: c.MaxRetries, NextRetryAt: c.NextRetryAt, NotBefore: c.NotBefore,
		ErrorCode: c.ErrorCode, ErrorMessage: message, LockedBy: c.LockedBy, LockedAt: c.LockedAt, CreatedAt: c.CreatedAt, UpdatedAt: c.UpdatedAt,
		SettledAt: c.SettledAt,
	}
}

func (s *Handlers) commandDetailOf(ctx context.Context, c *command.Command) client.CommandDetail {
	message, _ := render.SplitStack(c.ErrorMessage)
	d := client.CommandDetail{
		Id: c.ID, Consumer: c.Consumer, CommandType: c.Type, AggregateType: c.AggregateType, AggregateId: c.AggregateID, IdempotencyKey: c.IdempotencyKey,
		TraceId: c.TraceID, Status: client.CommandStatus(c.Status), RetryCount: c.RetryCount, MaxRetries: c.MaxRetries, NextRetryAt: c.NextRetryAt, NotBefore: c.NotBefore,
		ErrorCode: c.ErrorCode, ErrorMessage: message, LockedBy: c.LockedBy, LockedAt: c.LockedAt, CreatedAt: c.CreatedAt, UpdatedAt: c.UpdatedAt,
		SettledAt: c.SettledAt, ContentType: c.ContentType, Headers: c.Headers, Epoch: int(c.Epoch), LeaseUntil: c.LeaseUntil, DecidedBy: c.DecidedBy, Reason: c.Reason,
		MarkedBy: render.CommandMarkedBy(c), Trimmed: c.Digest != "",
	}
	d.Payload, d.PayloadBase64 = render.Payload(c.Payload, c.ContentType)
	d.Attempts = render.Attempts(c.Attempts, c.RetryCount)
	s.HiddenByOutbox(ctx).All.Hide(&d)
	return d
}
