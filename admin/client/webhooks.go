package client

import (
	"context"
	"iter"
	"net/http"
)

const endpointsPath = "webhook-endpoints"

// ListWebhookEndpoints returns all endpoints that operators created, oldest first. It also returns endpoints from a
// process's own settings if they are disabled or failing.
func (c *Client) ListWebhookEndpoints(ctx context.Context, p ...ListWebhookEndpointsParams) (WebhookEndpointList, error) {
	return get[WebhookEndpointList](ctx, c, p, endpointsPath)
}

// GetWebhookEndpoint returns an endpoint, without its secret.
func (c *Client) GetWebhookEndpoint(ctx context.Context, id string) (WebhookEndpoint, error) {
	return get[WebhookEndpoint](ctx, c, nil, endpointsPath, id)
}

// CreateWebhookEndpoint creates an endpoint for events that reach NATS from now on.
func (c *Client) CreateWebhookEndpoint(ctx context.Context, e WebhookEndpointInput, p ...CreateWebhookEndpointParams) (WebhookEndpoint, error) {
	return post[WebhookEndpoint](ctx, c, e, p, endpointsPath)
}

// UpdateWebhookEndpoint replaces an endpoint's settings. Values sent back in their masked form are kept, and so are
// Secret, Match, Transform, BatchSize, Tls and Oauth if they are omitted. Other omitted fields, including EventTypes
// and Headers, are reset; see the response's Warnings.
func (c *Client) UpdateWebhookEndpoint(ctx context.Context, id string, e WebhookEndpointInput, p ...UpdateWebhookEndpointParams) (WebhookEndpoint, error) {
	return call[WebhookEndpoint](ctx, c, http.MethodPut, e, p, []string{endpointsPath, id})
}

// DeleteWebhookEndpoint removes an endpoint, and drops its unsent events.
func (c *Client) DeleteWebhookEndpoint(ctx context.Context, id string, p ...DeleteWebhookEndpointParams) (WebhookEndpoint, error) {
	return call[WebhookEndpoint](ctx, c, http.MethodDelete, nil, p, []string{endpointsPath, id})
}

// EnableWebhookEndpoint resumes deliveries to an endpoint, starting with its waiting events.
func (c *Client) EnableWebhookEndpoint(ctx context.Context, id string, a Action, p ...EnableWebhookEndpointParams) (WebhookEndpoint, error) {
	return post[WebhookEndpoint](ctx, c, a, p, endpointsPath, id, "enable")
}

// DisableWebhookEndpoint stops deliveries to an endpoint. Its events wait until it is enabled again.
func (c *Client) DisableWebhookEndpoint(ctx context.Context, id string, a Action, p ...DisableWebhookEndpointParams) (WebhookEndpoint, error) {
	return post[WebhookEndpoint](ctx, c, a, p, endpointsPath, id, "disable")
}

// RotateWebhookSecret gives an endpoint a new secret. The old secret also signs requests for OverlapSeconds, or for 24
// hours if that is 0. ExpireNow retires the old secret immediately.
func (c *Client) RotateWebhookSecret(ctx context.Context, id string, r WebhookRotation, p ...RotateWebhookSecretParams) (WebhookEndpoint, error) {
	return post[WebhookEndpoint](ctx, c, r, p, endpointsPath, id, "rotate")
}

// PingWebhookEndpoint sends a webhook.ping event to an endpoint, even a disabled one, and returns the result.
func (c *Client) PingWebhookEndpoint(ctx context.Context, id string, a Action, p ...PingWebhookEndpointParams) (WebhookAttempt, error) {
	return post[WebhookAttempt](ctx, c, a, p, endpointsPath, id, "ping")
}

// ListWebhookDeliveries returns a page of an endpoint's delivery log, newest first. The log keeps the latest 1000
// requests of the last 7 days.
func (c *Client) ListWebhookDeliveries(ctx context.Context, id string, p ...ListWebhookDeliveriesParams) (WebhookAttemptPage, error) {
	return get[WebhookAttemptPage](ctx, c, p, endpointsPath, id, "deliveries")
}

// WebhookDeliveries iterates over all pages of [Client.ListWebhookDeliveries]. Limit sets the page size.
func (c *Client) WebhookDeliveries(ctx context.Context, id string, p ...ListWebhookDeliveriesParams) iter.Seq2[WebhookAttempt, error] {
	return pages[WebhookAttempt](ctx, c, p, endpointsPath, id, "deliveries")
}

// RedeliverToWebhookEndpoint sends an event again to this endpoint only, whatever its earlier outcome.
func (c *Client) RedeliverToWebhookEndpoint(ctx context.Context, id string, r WebhookRedelivery, p ...RedeliverToWebhookEndpointParams) (WebhookRedelivered, error) {
	return post[WebhookRedelivered](ctx, c, r, p, endpointsPath, id, "redeliver")
}

// ReplayToWebhookEndpoint starts a job that resends to an endpoint either the events of a time range or its dead
// letters. See [Client.Wait].
func (c *Client) ReplayToWebhookEndpoint(ctx context.Context, id string, r WebhookReplay, p ...ReplayToWebhookEndpointParams) (Job, error) {
	return startBatch(ctx, c, r, r.DryRun, p, endpointsPath, id, "replay")
}

// PreviewReplayToWebhookEndpoint counts what [Client.ReplayToWebhookEndpoint] would send, and changes nothing.
func (c *Client) PreviewReplayToWebhookEndpoint(ctx context.Context, id string, r WebhookReplay) (BatchPreview, error) {
	r.DryRun = true
	return preview(ctx, c, r, endpointsPath, id, "replay")
}

// GetWebhookStats returns the success rate and latency of an endpoint's latest requests.
func (c *Client) GetWebhookStats(ctx context.Context, id string) (WebhookStats, error) {
	return get[WebhookStats](ctx, c, nil, endpointsPath, id, "stats")
}

// SearchWebhookDeliveries returns a page of the requests to all endpoints, newest first. A page may be empty even
// though more results follow.
func (c *Client) SearchWebhookDeliveries(ctx context.Context, p ...SearchWebhookDeliveriesParams) (WebhookAttemptPage, error) {
	return get[WebhookAttemptPage](ctx, c, p, "webhook-deliveries")
}

const eventTypesPath = "webhook-event-types"

// ListWebhookEventTypes returns the catalogue of event types.
func (c *Client) ListWebhookEventTypes(ctx context.Context) (WebhookEventTypeList, error) {
	return get[WebhookEventTypeList](ctx, c, nil, eventTypesPath)
}

// PutWebhookEventType adds a type to the catalogue, or replaces it.
func (c *Client) PutWebhookEventType(ctx context.Context, name string, t WebhookEventTypeInput, p ...PutWebhookEventTypeParams) (WebhookEventType, error) {
	return call[WebhookEventType](ctx, c, http.MethodPut, t, p, []string{eventTypesPath, name})
}

// DeleteWebhookEventType removes a type from the catalogue.
func (c *Client) DeleteWebhookEventType(ctx context.Context, name string, p ...DeleteWebhookEventTypeParams) (WebhookEventType, error) {
	return call[WebhookEventType](ctx, c, http.MethodDelete, nil, p, []string{eventTypesPath, name})
}

// GetWebhookAsyncAPI returns the catalogue as an AsyncAPI 3.0 document.
func (c *Client) GetWebhookAsyncAPI(ctx context.Context) (AsyncAPI, error) {
	return get[AsyncAPI](ctx, c, nil, "webhook-asyncapi")
}
