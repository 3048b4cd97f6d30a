package client

import "context"

const subscriptions = "subscriptions"

// ListSubscriptions returns every subscription that the server knows.
func (c *Client) ListSubscriptions(ctx context.Context) (SubscriptionList, error) {
	return get[SubscriptionList](ctx, c, nil, subscriptions)
}

// GetSubscription returns a subscription.
func (c *Client) GetSubscription(ctx context.Context, name string) (Subscription, error) {
	return get[Subscription](ctx, c, nil, subscriptions, name)
}

// PauseSubscription stops the deliveries of a subscription until a time, for all its processes.
func (c *Client) PauseSubscription(ctx context.Context, name string, a PauseAction, p ...PauseSubscriptionParams) (Subscription, error) {
	return post[Subscription](ctx, c, a, p, subscriptions, name, "pause")
}

// ResumeSubscription lets a paused subscription go on.
func (c *Client) ResumeSubscription(ctx context.Context, name string, a Action, p ...ResumeSubscriptionParams) (Subscription, error) {
	return post[Subscription](ctx, c, a, p, subscriptions, name, "resume")
}

// ListRelays returns the outbox's relay, with its lease and backlog.
func (c *Client) ListRelays(ctx context.Context) (RelayList, error) {
	return get[RelayList](ctx, c, nil, "relays")
}
