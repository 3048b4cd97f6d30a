package admin

import (
	"context"

	"jetmesh/admin/api"
)

// This file continues deprecated.go with the operations on webhook endpoints and notification rules.

// CreateNotificationRule calls the API operation of the same name, without HTTP.
//
// Deprecated: call the API with package client.
func (s *Service) CreateNotificationRule(ctx context.Context, r api.CreateNotificationRuleRequestObject) (api.CreateNotificationRuleResponseObject, error) {
	return callDeprecated(ctx, r, s.ops().CreateNotificationRule, api.CreateNotificationRuleResponseObject(api.CreateNotificationRule201JSONResponse{}))
}

// CreateWebhookEndpoint calls the API operation of the same name, without HTTP.
//
// Deprecated: call the API with package client.
func (s *Service) CreateWebhookEndpoint(ctx context.Context, r api.CreateWebhookEndpointRequestObject) (api.CreateWebhookEndpointResponseObject, error) {
	return callDeprecated(ctx, r, s.webhooks().CreateWebhookEndpoint, api.CreateWebhookEndpointResponseObject(api.CreateWebhookEndpoint201JSONResponse{}))
}

// DeleteNotificationRule calls the API operation of the same name, without HTTP.
//
// Deprecated: call the API with package client.
func (s *Service) DeleteNotificationRule(ctx context.Context, r api.DeleteNotificationRuleRequestObject) (api.DeleteNotificationRuleResponseObject, error) {
	return callDeprecated(ctx, r, s.ops().DeleteNotificationRule, api.DeleteNotificationRuleResponseObject(api.DeleteNotificationRule200JSONResponse{}))
}

// DeleteWebhookEndpoint calls the API operation of the same name, without HTTP.
//
// Deprecated: call the API with package client.
func (s *Service) DeleteWebhookEndpoint(ctx context.Context, r api.DeleteWebhookEndpointRequestObject) (api.DeleteWebhookEndpointResponseObject, error) {
	return callDeprecated(ctx, r, s.webhooks().DeleteWebhookEndpoint, api.DeleteWebhookEndpointResponseObject(api.DeleteWebhookEndpoint200JSONResponse{}))
}

// DisableWebhookEndpoint calls the API operation of the same name, without HTTP.
//
// Deprecated: call the API with package client.
func (s *Service) DisableWebhookEndpoint(ctx context.Context, r api.DisableWebhookEndpointRequestObject) (api.DisableWebhookEndpointResponseObject, error) {
	return callDeprecated(ctx, r, s.webhooks().DisableWebhookEndpoint, api.DisableWebhookEndpointResponseObject(api.DisableWebhookEndpoint200JSONResponse{}))
}

// EnableWebhookEndpoint calls the API operation of the same name, without HTTP.
//
// Deprecated: call the API with package client.
func (s *Service) EnableWebhookEndpoint(ctx context.Context, r api.EnableWebhookEndpointRequestObject) (api.EnableWebhookEndpointResponseObject, error) {
	return callDeprecated(ctx, r, s.webhooks().EnableWebhookEndpoint, api.EnableWebhookEndpointResponseObject(api.EnableWebhookEndpoint200JSONResponse{}))
}

// GetNotificationRule calls the API operation of the same name, without HTTP.
//
// Deprecated: call the API with package client.
func (s *Service) GetNotificationRule(ctx context.Context, r api.GetNotificationRuleRequestObject) (api.GetNotificationRuleResponseObject, error) {
	return callDeprecated(ctx, r, s.ops().GetNotificationRule, api.GetNotificationRuleResponseObject(api.GetNotificationRule200JSONResponse{}))
}

// GetWebhookEndpoint calls the API operation of the same name, without HTTP.
//
// Deprecated: call the API with package client.
func (s *Service) GetWebhookEndpoint(ctx context.Context, r api.GetWebhookEndpointRequestObject) (api.GetWebhookEndpointResponseObject, error) {
	return callDeprecated(ctx, r, s.webhooks().GetWebhookEndpoint, api.GetWebhookEndpointResponseObject(api.GetWebhookEndpoint200JSONResponse{}))
}

// ListNotificationRules calls the API operation of the same name, without HTTP.
//
// Deprecated: call the API with package client.
func (s *Service) ListNotificationRules(ctx context.Context, r api.ListNotificationRulesRequestObject) (api.ListNotificationRulesResponseObject, error) {
	return callDeprecated(ctx, r, s.ops().ListNotificationRules, api.ListNotificationRulesResponseObject(api.ListNotificationRules200JSONResponse{}))
}

// ListWebhookDeliveries calls the API operation of the same name, without HTTP.
//
// Deprecated: call the API with package client.
func (s *Service) ListWebhookDeliveries(ctx context.Context, r api.ListWebhookDeliveriesRequestObject) (api.ListWebhookDeliveriesResponseObject, error) {
	return callDeprecated(ctx, r, s.webhooks().ListWebhookDeliveries, api.ListWebhookDeliveriesResponseObject(api.ListWebhookDeliveries200JSONResponse{}))
}

// ListWebhookEndpoints calls the API operation of the same name, without HTTP.
//
// Deprecated: call the API with package client.
func (s *Service) ListWebhookEndpoints(ctx context.Context, r api.ListWebhookEndpointsRequestObject) (api.ListWebhookEndpointsResponseObject, error) {
	return callDeprecated(ctx, r, s.webhooks().ListWebhookEndpoints, api.ListWebhookEndpointsResponseObject(api.ListWebhookEndpoints200JSONResponse{}))
}

// PingWebhookEndpoint calls the API operation of the same name, without HTTP.
//
// Deprecated: call the API with package client.
func (s *Service) PingWebhookEndpoint(ctx context.Context, r api.PingWebhookEndpointRequestObject) (api.PingWebhookEndpointResponseObject, error) {
	return callDeprecated(ctx, r, s.webhooks().PingWebhookEndpoint, api.PingWebhookEndpointResponseObject(api.PingWebhookEndpoint200JSONResponse{}))
}

// RedeliverToWebhookEndpoint calls the API operation of the same name, without HTTP.
//
// Deprecated: call the API with package client.
func (s *Service) RedeliverToWebhookEndpoint(ctx context.Context, r api.RedeliverToWebhookEndpointRequestObject) (api.RedeliverToWebhookEndpointResponseObject, error) {
	return callDeprecated(ctx, r, s.webhooks().RedeliverToWebhookEndpoint, api.RedeliverToWebhookEndpointResponseObject(api.RedeliverToWebhookEndpoint200JSONResponse{}))
}

// RotateWebhookSecret calls the API operation of the same name, without HTTP.
//
// Deprecated: call the API with package client.
func (s *Service) RotateWebhookSecret(ctx context.Context, r api.RotateWebhookSecretRequestObject) (api.RotateWebhookSecretResponseObject, error) {
	return callDeprecated(ctx, r, s.webhooks().RotateWebhookSecret, api.RotateWebhookSecretResponseObject(api.RotateWebhookSecret200JSONResponse{}))
}

// TestNotificationRule calls the API operation of the same name, without HTTP.
//
// Deprecated: call the API with package client.
func (s *Service) TestNotificationRule(ctx context.Context, r api.TestNotificationRuleRequestObject) (api.TestNotificationRuleResponseObject, error) {
	return callDeprecated(ctx, r, s.ops().TestNotificationRule, api.TestNotificationRuleResponseObject(api.TestNotificationRule200JSONResponse{}))
}

// UpdateNotificationRule calls the API operation of the same name, without HTTP.
//
// Deprecated: call the API with package client.
func (s *Service) UpdateNotificationRule(ctx context.Context, r api.UpdateNotificationRuleRequestObject) (api.UpdateNotificationRuleResponseObject, error) {
	return callDeprecated(ctx, r, s.ops().UpdateNotificationRule, api.UpdateNotificationRuleResponseObject(api.UpdateNotificationRule200JSONResponse{}))
}

// UpdateWebhookEndpoint calls the API operation of the same name, without HTTP.
//
// Deprecated: call the API with package client.
func (s *Service) UpdateWebhookEndpoint(ctx context.Context, r api.UpdateWebhookEndpointRequestObject) (api.UpdateWebhookEndpointResponseObject, error) {
	return callDeprecated(ctx, r, s.webhooks().UpdateWebhookEndpoint, api.UpdateWebhookEndpointResponseObject(api.UpdateWebhookEndpoint200JSONResponse{}))
}
