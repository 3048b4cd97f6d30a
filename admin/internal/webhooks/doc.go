// Package webhooks has the handlers for webhook endpoints, their deliveries, replays to them, and the catalog of
// event types. Package hookkeeper does the background work for endpoints.
package webhooks
