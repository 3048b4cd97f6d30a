package client

import "context"

const subscriptionsPath = "subscriptions"

// ListSubscriptions returns every subscription that the server knows.
func (c *Client) ListSubscriptions(ctx context.Context) (SubscriptionList, error) {
	return get[SubscriptionList](ctx, c, nil, subscriptionsPath)
}

// ListServices returns the programs that run subscriptions, with their processes and running handlers.
func (c *Client) ListServices(ctx context.Context) (ServiceList, error) {
	return get[ServiceList](ctx, c, nil, "services")
}

// GetSubscription returns a subscription.
func (c *Client) GetSubscription(ctx context.Context, name string) (Subscription, error) {
	return get[Subscription](ctx, c, nil, subscriptionsPath, name)
}

// PauseSubscription stops a subscription's deliveries in all processes until the given time.
func (c *Client) PauseSubscription(ctx context.Context, name string, a PauseAction, p ...PauseSubscriptionParams) (Subscription, error) {
	return post[Subscription](ctx, c, a, p, subscriptionsPath, name, "pause")
}

// ResumeSubscription resumes a paused subscription.
func (c *Client) ResumeSubscription(ctx context.Context, name string, a Action, p ...ResumeSubscriptionParams) (Subscription, error) {
	return post[Subscription](ctx, c, a, p, subscriptionsPath, name, "resume")
}

// ListRelays returns the outbox's relay, with its lease and backlog.
func (c *Client) ListRelays(ctx context.Context) (RelayList, error) {
	return get[RelayList](ctx, c, nil, "relays")
}
