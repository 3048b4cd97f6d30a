package client

import (
	"context"
	"iter"
	"net/http"
)

const endpoints = "webhook-endpoints"

// ListWebhookEndpoints returns every endpoint that an operator made, the oldest first, and those of the settings of a
// process that were disabled or fail.
func (c *Client) ListWebhookEndpoints(ctx context.Context, p ...ListWebhookEndpointsParams) (WebhookEndpointList, error) {
	return get[WebhookEndpointList](ctx, c, p, endpoints)
}

// GetWebhookEndpoint returns an endpoint, without its secret.
func (c *Client) GetWebhookEndpoint(ctx context.Context, id string) (WebhookEndpoint, error) {
	return get[WebhookEndpoint](ctx, c, nil, endpoints, id)
}

// CreateWebhookEndpoint creates an endpoint for events published from now on.
func (c *Client) CreateWebhookEndpoint(ctx context.Context, e WebhookEndpointInput, p ...CreateWebhookEndpointParams) (WebhookEndpoint, error) {
	return post[WebhookEndpoint](ctx, c, e, p, endpoints)
}

// UpdateWebhookEndpoint replaces an endpoint's settings. Values sent back in their masked form are kept, and so are Secret, Match,
// Transform, BatchSize, Tls and Oauth if they are omitted. Other omitted fields, EventTypes and Headers among them, are reset: see the
// answer's Warnings.
func (c *Client) UpdateWebhookEndpoint(ctx context.Context, id string, e WebhookEndpointInput, p ...UpdateWebhookEndpointParams) (WebhookEndpoint, error) {
	return call[WebhookEndpoint](ctx, c, http.MethodPut, e, p, []string{endpoints, id})
}

// DeleteWebhookEndpoint removes an endpoint, and drops its unsent events.
func (c *Client) DeleteWebhookEndpoint(ctx context.Context, id string, p ...DeleteWebhookEndpointParams) (WebhookEndpoint, error) {
	return call[WebhookEndpoint](ctx, c, http.MethodDelete, nil, p, []string{endpoints, id})
}

// EnableWebhookEndpoint resumes deliveries to an endpoint, starting with its waiting events.
func (c *Client) EnableWebhookEndpoint(ctx context.Context, id string, a Action, p ...EnableWebhookEndpointParams) (WebhookEndpoint, error) {
	return post[WebhookEndpoint](ctx, c, a, p, endpoints, id, "enable")
}

// DisableWebhookEndpoint keeps events back from an endpoint until it is enabled.
func (c *Client) DisableWebhookEndpoint(ctx context.Context, id string, a Action, p ...DisableWebhookEndpointParams) (WebhookEndpoint, error) {
	return post[WebhookEndpoint](ctx, c, a, p, endpoints, id, "disable")
}

// RotateWebhookSecret gives an endpoint a new secret. For a while requests are signed with the old one, too: for 24 hours
// if OverlapSeconds is 0. ExpireNow ends the old one at once.
func (c *Client) RotateWebhookSecret(ctx context.Context, id string, r WebhookRotation, p ...RotateWebhookSecretParams) (WebhookEndpoint, error) {
	return post[WebhookEndpoint](ctx, c, r, p, endpoints, id, "rotate")
}

// PingWebhookEndpoint sends an endpoint an event of type webhook.ping, also if it is disabled, and returns the result.
func (c *Client) PingWebhookEndpoint(ctx context.Context, id string, a Action, p ...PingWebhookEndpointParams) (WebhookAttempt, error) {
	return post[WebhookAttempt](ctx, c, a, p, endpoints, id, "ping")
}

// ListWebhookDeliveries returns a page of the latest requests to an endpoint, the newest first: 1000 of the last 7 days.
func (c *Client) ListWebhookDeliveries(ctx context.Context, id string, p ...ListWebhookDeliveriesParams) (WebhookAttemptPage, error) {
	return get[WebhookAttemptPage](ctx, c, p, endpoints, id, "deliveries")
}

// WebhookDeliveries goes through all pages of [Client.ListWebhookDeliveries]. Limit is the size of a page.
func (c *Client) WebhookDeliveries(ctx context.Context, id string, p ...ListWebhookDeliveriesParams) iter.Seq2[WebhookAttempt, error] {
	return pages[WebhookAttempt](ctx, c, p, endpoints, id, "deliveries")
}

// RedeliverToWebhookEndpoint sends an event again to this endpoint only, whatever its earlier outcome.
func (c *Client) RedeliverToWebhookEndpoint(ctx context.Context, id string, r WebhookRedelivery, p ...RedeliverToWebhookEndpointParams) (WebhookRedelivered, error) {
	return post[WebhookRedelivered](ctx, c, r, p, endpoints, id, "redeliver")
}

// ReplayToWebhookEndpoint starts a job that sends an endpoint the events of a time range again, or its dead letters. See [Client.Wait].
func (c *Client) ReplayToWebhookEndpoint(ctx context.Context, id string, r WebhookReplay, p ...ReplayToWebhookEndpointParams) (Job, error) {
	return batch(ctx, c, r, r.DryRun, p, endpoints, id, "replay")
}

// PreviewReplayToWebhookEndpoint counts what [Client.ReplayToWebhookEndpoint] would send, and changes nothing.
func (c *Client) PreviewReplayToWebhookEndpoint(ctx context.Context, id string, r WebhookReplay) (BatchPreview, error) {
	r.DryRun = true
	return preview(ctx, c, r, endpoints, id, "replay")
}

// GetWebhookStats returns the success rate and latency of an endpoint's latest requests.
func (c *Client) GetWebhookStats(ctx context.Context, id string) (WebhookStats, error) {
	return get[WebhookStats](ctx, c, nil, endpoints, id, "stats")
}

// SearchWebhookDeliveries returns a page of the requests to all endpoints, newest first. It may be empty though more follow.
func (c *Client) SearchWebhookDeliveries(ctx context.Context, p ...SearchWebhookDeliveriesParams) (WebhookAttemptPage, error) {
	return get[WebhookAttemptPage](ctx, c, p, "webhook-deliveries")
}

const eventTypes = "webhook-event-types"

// ListWebhookEventTypes returns the catalogue of event types.
func (c *Client) ListWebhookEventTypes(ctx context.Context) (WebhookEventTypeList, error) {
	return get[WebhookEventTypeList](ctx, c, nil, eventTypes)
}

// PutWebhookEventType adds a type to the catalogue, or replaces it.
func (c *Client) PutWebhookEventType(ctx context.Context, name string, t WebhookEventTypeInput, p ...PutWebhookEventTypeParams) (WebhookEventType, error) {
	return call[WebhookEventType](ctx, c, http.MethodPut, t, p, []string{eventTypes, name})
}

// DeleteWebhookEventType removes a type from the catalogue.
func (c *Client) DeleteWebhookEventType(ctx context.Context, name string, p ...DeleteWebhookEventTypeParams) (WebhookEventType, error) {
	return call[WebhookEventType](ctx, c, http.MethodDelete, nil, p, []string{eventTypes, name})
}

// GetWebhookAsyncAPI returns the catalogue as an AsyncAPI 3.0 document.
func (c *Client) GetWebhookAsyncAPI(ctx context.Context) (AsyncAPI, error) {
	return get[AsyncAPI](ctx, c, nil, "webhook-asyncapi")
}
