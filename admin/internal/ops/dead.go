package ops

import (
	"cmp"
	"context"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/access"
	"jetmesh/admin/internal/handler"
	"jetmesh/admin/internal/jobs"
	"jetmesh/admin/internal/redact"
	"jetmesh/admin/internal/render"
	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/operator"
	"jetmesh/internal/upkeep"
	"jetmesh/saga/command"
	"jetmesh/webhook"
)

// ListDeadLetters returns a page of dead letters, newest first.
func (s *Handlers) ListDeadLetters(ctx context.Context, r handler.In[client.ListDeadLettersParams, handler.None]) (handler.Out, error) {
	p, limit := r.Params, cmp.Or(r.Params.Limit, 50)
	if err := s.CheckDeadFilter(ctx, p.Subscription, p.Consumer); err != nil {
		return handler.Out{}, err
	}
	by := s.ErrorFilter(ctx, render.OrZero(p.Fingerprint), render.OrZero(p.Variant), p.ErrorText)
	by.Source = s.SourceOf(ctx, p.Source)
	list := s.Failures.DeadLetters
	if p.Latest {
		list = s.Failures.LatestDeadLetters
	}
	page, next, err := list(ctx, meshtype.DeadFilter{Subscription: p.Subscription, Consumer: p.Consumer, Type: p.EventType}, by, limit, p.Cursor)
	if err != nil {
		return handler.Out{}, err
	}
	answer := client.DeadLetterPage{Items: make([]client.DeadLetter, len(page)), NextCursor: next}
	names, hidden := s.outboxNames(), s.HiddenByOutbox(ctx)
	for i := range page {
		answer.Items[i] = deadLetterOf(&page[i], hidden)
		answer.Items[i].Outbox = names[page[i].Source]
	}
	return handler.Out{Body: answer}, nil
}

// GetDeadLetter returns one dead letter with its payload.
func (s *Handlers) GetDeadLetter(ctx context.Context, r handler.In[handler.None, handler.None]) (handler.Out, error) {
	d, err := engine.Of(s.Mesh).DeadLetters.DeadLetter(ctx, uint64(r.Seq))
	if err == nil {
		err = s.CheckFailure(ctx, d.Subscription, d.Consumer)
	}
	if err != nil {
		return handler.Out{}, err
	}
	letter := deadLetterOf(&d, s.HiddenByOutbox(ctx))
	letter.Outbox = s.outboxNames()[d.Source]
	return handler.Out{Body: letter}, nil
}

// outboxNames returns the outboxes' names by id.
func (s *Handlers) outboxNames() map[string]string {
	names := s.Peers.Names()
	delete(names, "")
	return names
}

// ReplayDeadLetter delivers a dead letter's event again to the subscription that gave up on it.
func (s *Handlers) ReplayDeadLetter(ctx context.Context, r handler.In[client.ReplayDeadLetterParams, client.ReplayAction]) (handler.Out, error) {
	if err := s.checkLetterPermission(ctx, r.Seq); err != nil {
		return handler.Out{}, err
	}
	if err := jobs.CheckLetterWanted(ctx, s.Mesh, uint64(r.Seq)); err != nil {
		return handler.Out{}, err
	}
	done, err := s.Operator.ReplayDead(ctx, uint64(r.Seq), operator.Action{By: access.ActorOf(ctx).Name, Reason: r.Body.Reason, ResetRetries: r.Body.ResetRetries})
	if err != nil {
		return handler.Out{}, err
	}
	return handler.Out{Body: client.Replayed{EventId: done.EventID, Subscription: done.Subscription, Generation: done.Generation}}, nil
}

// checkLetterPermission returns an error if the dead letter is another team's, or carries a command that the caller may not act on.
func (s *Handlers) checkLetterPermission(ctx context.Context, seq int64) error {
	if access.CheckConsumer(ctx, command.BridgeConsumer) == nil {
		return nil
	}
	d, err := engine.Of(s.Mesh).DeadLetters.DeadLetter(ctx, uint64(seq))
	if err != nil {
		return err
	}
	return s.checkLetter(ctx, &d)
}

func (s *Handlers) checkLetter(ctx context.Context, d *meshtype.DeadLetter) error {
	return cmp.Or(access.CheckConsumer(ctx, d.Consumer), s.CheckFailure(ctx, d.Subscription, d.Consumer))
}

// DiscardDeadLetter deletes a dead letter. A subscriber's event stays failed, and a webhook endpoint's counts as skipped.
func (s *Handlers) DiscardDeadLetter(ctx context.Context, r handler.In[client.DiscardDeadLetterParams, client.Action]) (handler.Out, error) {
	d, err := engine.Of(s.Mesh).DeadLetters.DeadLetter(ctx, uint64(r.Seq))
	if err == nil {
		err = s.checkLetter(ctx, &d)
	}
	if err != nil {
		return handler.Out{}, err
	}
	if err := upkeep.Discard(ctx, s.Mesh, d.Seq, access.ActorOf(ctx).Name); err != nil {
		return handler.Out{}, err
	}
	return handler.Out{Body: deadLetterOf(&d, s.HiddenByOutbox(ctx))}, nil
}

func deadLetterOf(d *meshtype.DeadLetter, hidden redact.Lists) client.DeadLetter {
	message, _ := render.SplitStack(d.ErrorMessage) // drop a panic's stack trace here: the attempt shows it
	to := client.DeadLetter{
		Seq: int64(d.Seq), EventId: d.ID, Subscription: d.Subscription, Consumer: d.Consumer, EventType: d.Type, AggregateType: d.AggregateType,
		AggregateId: d.AggregateID, IdempotencyKey: d.IdempotencyKey, TraceId: d.TraceID, ErrorCode: d.ErrorCode, ErrorMessage: message,
		RetryCount: d.RetryCount, DiedAt: render.UTC(d.DiedAt), ContentType: d.ContentType, Headers: webhook.ShownHeaders(d.Headers), Attempts: render.Attempts(d.Attempts, d.RetryCount),
	}
	to.Payload, to.PayloadBase64 = render.Payload(d.Payload, d.ContentType)
	hidden.Of(d.Source).Hide(&to)
	return to
}
