package across

import (
	"cmp"
	"context"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/handler"
	"jetmesh/admin/internal/peers"
)

// GetEvent returns an event from the outbox that has it.
func (s *Handlers) GetEvent(ctx context.Context, r peers.Request) (handler.Out, error) {
	return find(ctx, s, r, func(e *client.EventDetail) *string { return &e.Outbox })
}

// GetPublishedEvent returns a published event from the outbox that has it.
func (s *Handlers) GetPublishedEvent(ctx context.Context, r peers.Request) (handler.Out, error) {
	return find(ctx, s, r, func(e *client.PublishedEvent) *string { return &e.Outbox })
}

// GetSaga returns a saga from the outbox that has it.
func (s *Handlers) GetSaga(ctx context.Context, r peers.Request) (handler.Out, error) {
	return find(ctx, s, r, func(saga *client.SagaDetail) *string { return &saga.Outbox })
}

// GetFlow returns a flow from the outbox that has it.
func (s *Handlers) GetFlow(ctx context.Context, r peers.Request) (handler.Out, error) {
	return find(ctx, s, r, func(flow *client.FlowDetail) *string { return &flow.Outbox })
}

// find returns a record with the name of its outbox. A copied database has the same ids as its original, so this
// server's outbox wins.
func find[T any](ctx context.Context, s *Handlers, r peers.Request, outboxOf func(*T) *string) (handler.Out, error) {
	all, err := askAll[T](ctx, s, r)
	if err != nil {
		return handler.Out{}, err
	}
	found := all.found()
	if len(found) == 0 {
		return handler.Out{}, all.notFound()
	}
	p := found[0]
	*outboxOf(p.body) = p.Outbox.Name
	return handler.Out{ETag: p.Header.Get("ETag"), Body: *p.body}, nil
}

// ListRelays returns the relay of each outbox that answered.
func (s *Handlers) ListRelays(ctx context.Context, r peers.Request) (handler.Out, error) {
	all, err := askAll[client.RelayList](ctx, s, r)
	list := client.RelayList{Items: []client.Relay{}, Asked: all.asked()}
	for _, p := range all.found() {
		for _, relay := range p.body.Items {
			relay.Outbox = p.Outbox.Name
			list.Items = append(list.Items, relay)
		}
	}
	return handler.Out{Body: list}, err
}

// EraseAggregate starts an erasure in each outbox.
func (s *Handlers) EraseAggregate(ctx context.Context, r peers.Request) (handler.Out, error) {
	all, err := askAll[client.ErasureJobs](ctx, s, r)
	started := client.ErasureJobs{Items: []client.Job{}}
	for _, p := range all.found() {
		for _, job := range p.body.Items {
			job.Outbox = p.Outbox.Name
			started.Items = append(started.Items, job)
		}
	}
	started.Asked = all.asked()
	return handler.Out{Status: 202, Body: started, Incomplete: len(all.unanswered()) > 0}, err
}

// SetTopicRetention sets a type's retention in each outbox.
func (s *Handlers) SetTopicRetention(ctx context.Context, r peers.Request) (handler.Out, error) {
	all, err := askAll[client.TopicRetention](ctx, s, r)
	found := all.found()
	if len(found) == 0 {
		return handler.Out{}, cmp.Or(err, all.notFound())
	}
	set := *found[0].body
	set.OtherOutboxes = nil
	set.Asked = new(all.asked())
	return handler.Out{Body: set, Incomplete: len(all.unanswered()) > 0}, nil
}
