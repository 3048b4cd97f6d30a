package ops

import (
	"context"
	"errors"
	"net/http"
	"strings"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/handler"
	"jetmesh/admin/internal/problem"
	"jetmesh/admin/internal/render"
	"jetmesh/admin/internal/snapshot"
	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/operator/topics"
)

func (s *Handlers) topicOperator() topics.Operator {
	return topics.Operator{Mesh: s.Mesh, DB: s.DB, Schema: s.Schema}
}

// ListTopics returns the topics of the whole mesh.
func (s *Handlers) ListTopics(ctx context.Context, _ handler.In[handler.None, handler.None]) (handler.Out, error) {
	list, err := s.topicOperator().List(ctx)
	out, err := topicResponse[client.TopicList](list, err)
	if err != nil {
		return out, err
	}
	snap := s.Snapshots.Latest(ctx)
	facts := snap.HealthFacts(ctx, snap.Tally(s.Failures))
	clear(facts.Emptying) // the list has newer news of rebuilds
	verdicts, body := facts.Subscribers(snap.Subscriptions, topicListeners(ctx, &snap)), out.Body.(client.TopicList)
	for i, t := range list.Topics {
		for j, subscriber := range t.Subscribers {
			health, waiting := verdicts.Of(subscriber, &t, list.Outboxes)
			item := &body.Items[i].Subscribers[j]
			item.Health = snapshot.ToAPI(health)
			item.Waiting = waiting
		}
	}
	return out, nil
}

// SubscribeToTopic subscribes a consumer to a type.
func (s *Handlers) SubscribeToTopic(ctx context.Context, r handler.In[client.SubscribeToTopicParams, client.TopicSubscribeAction]) (handler.Out, error) {
	from, err := topics.ParseFrom(r.Body.From)
	if err != nil {
		return handler.Out{}, err
	}
	return topicResponse[client.TopicSubscribed](s.topicOperator().Subscribe(ctx, r.Name, r.Body.EventType, from))
}

// UnsubscribeFromTopic removes a consumer's subscription to a type.
func (s *Handlers) UnsubscribeFromTopic(ctx context.Context, r handler.In[client.UnsubscribeFromTopicParams, client.TopicUnsubscribeAction]) (handler.Out, error) {
	return topicResponse[client.TopicUnsubscribed](s.topicOperator().Unsubscribe(ctx, r.Name, r.Body.EventType))
}

// RebuildSubscriber begins or continues a rebuild. It waits for half of the request's time, and then responds with 202.
func (s *Handlers) RebuildSubscriber(ctx context.Context, r handler.In[client.RebuildSubscriberParams, client.TopicRebuildAction]) (handler.Out, error) {
	from, err := topics.ParseFrom(r.Body.From)
	if err != nil {
		return handler.Out{}, err
	}
	done, err := s.topicOperator().Rebuild(ctx, r.Name, from, topics.RebuildOptions{Reset: r.Body.Reset, Force: r.Body.Force, Wait: max(handler.TimeLeft(ctx)/2, 1)})
	if !errors.Is(err, topics.ErrUnfinished) {
		return topicResponse[client.TopicRebuild](done, err)
	}
	body := client.TopicRebuild{Detail: topicErrorText(err)}
	err = render.ViaJSON(done, &body)
	return handler.Out{Status: http.StatusAccepted, Body: body}, err
}

// SetTopicRetention sets a type's retention in this server's outbox.
func (s *Handlers) SetTopicRetention(ctx context.Context, r handler.In[client.SetTopicRetentionParams, client.TopicRetentionAction]) (handler.Out, error) {
	retention, err := topics.ParseRetention(r.Body.Retention)
	if err != nil {
		return handler.Out{}, err
	}
	own, err := s.Outbox.ReadOrLast(ctx)
	if err != nil {
		return handler.Out{}, err
	}
	others, err := subscribers.Open(s.Mesh.JetStream(), s.Mesh.Names).OtherPublishers(ctx, r.Id, own.Accepts)
	if err == nil {
		err = s.topicOperator().SetRetention(ctx, r.Id, retention)
	}
	set := client.TopicRetention{EventType: r.Id, Retention: retention.String()}
	if len(others) > 0 {
		set.OtherOutboxes = &others
	}
	return handler.Out{Body: set}, err
}

// topicResponse converts a result of package topics to the API's type T, and its errors to problems.
func topicResponse[T any](result any, err error) (handler.Out, error) {
	var body T
	switch {
	case errors.Is(err, topics.ErrNotSubscribed):
		err = problem.New(http.StatusNotFound, problem.CodeNotFound, topicErrorText(err))
	case errors.Is(err, topics.ErrPurged), errors.Is(err, topics.ErrUnsafe):
		err = problem.New(http.StatusConflict, problem.CodeConflict, topicErrorText(err))
	case err == nil:
		err = render.ViaJSON(result, &body)
	}
	return handler.Out{Body: body}, err
}

func topicErrorText(err error) string { return strings.TrimPrefix(err.Error(), "topics: ") }
