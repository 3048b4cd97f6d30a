package client

import "context"

const (
	topicsPath      = "topics"
	subscribersPath = "subscribers"
)

// ListTopics returns the published event types of the whole mesh, with their outboxes and subscribers.
func (c *Client) ListTopics(ctx context.Context) (TopicList, error) {
	return get[TopicList](ctx, c, nil, topicsPath)
}

// SetTopicRetention sets how long the server's outbox keeps the published events of a type.
func (c *Client) SetTopicRetention(ctx context.Context, eventType string, a TopicRetentionAction, p ...SetTopicRetentionParams) (TopicRetention, error) {
	return post[TopicRetention](ctx, c, a, p, topicsPath, eventType, "retain")
}

// SubscribeToTopic subscribes a consumer to a published event type.
func (c *Client) SubscribeToTopic(ctx context.Context, consumer string, a TopicSubscribeAction, p ...SubscribeToTopicParams) (TopicSubscribed, error) {
	return post[TopicSubscribed](ctx, c, a, p, subscribersPath, consumer, "subscribe")
}

// UnsubscribeFromTopic removes a consumer's subscription to a published event type.
func (c *Client) UnsubscribeFromTopic(ctx context.Context, consumer string, a TopicUnsubscribeAction, p ...UnsubscribeFromTopicParams) (TopicUnsubscribed, error) {
	return post[TopicUnsubscribed](ctx, c, a, p, subscribersPath, consumer, "unsubscribe")
}

// RebuildSubscriber pauses a subscriber and prepares to deliver its events again. Until the result is Done, call it
// again with the same start, and with a new Idempotency-Key if you give one.
func (c *Client) RebuildSubscriber(ctx context.Context, consumer string, a TopicRebuildAction, p ...RebuildSubscriberParams) (TopicRebuild, error) {
	return post[TopicRebuild](ctx, c, a, p, subscribersPath, consumer, "rebuild")
}
