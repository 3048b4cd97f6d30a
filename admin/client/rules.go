package client

import (
	"context"
	"net/http"
)

const rulesPath = "notification-rules"

// ListNotificationRules returns all notification rules, oldest first.
func (c *Client) ListNotificationRules(ctx context.Context) (NotificationRuleList, error) {
	return get[NotificationRuleList](ctx, c, nil, rulesPath)
}

// GetNotificationRule returns a rule.
func (c *Client) GetNotificationRule(ctx context.Context, id string) (NotificationRule, error) {
	return get[NotificationRule](ctx, c, nil, rulesPath, id)
}

// CreateNotificationRule creates a rule.
func (c *Client) CreateNotificationRule(ctx context.Context, r NotificationRuleInput, p ...CreateNotificationRuleParams) (NotificationRule, error) {
	return post[NotificationRule](ctx, c, r, p, rulesPath)
}

// UpdateNotificationRule replaces a rule. A webhook target that is sent back in its masked form keeps its stored value.
func (c *Client) UpdateNotificationRule(ctx context.Context, id string, r NotificationRuleInput, p ...UpdateNotificationRuleParams) (NotificationRule, error) {
	return call[NotificationRule](ctx, c, http.MethodPut, r, p, []string{rulesPath, id})
}

// DeleteNotificationRule removes a rule, and drops its unsent notifications.
func (c *Client) DeleteNotificationRule(ctx context.Context, id string, p ...DeleteNotificationRuleParams) (NotificationRule, error) {
	return call[NotificationRule](ctx, c, http.MethodDelete, nil, p, []string{rulesPath, id})
}

// TestNotificationRule sends a test notification to each receiver of a rule, even if the rule is disabled.
func (c *Client) TestNotificationRule(ctx context.Context, id string, a Action, p ...TestNotificationRuleParams) (NotificationTest, error) {
	return post[NotificationTest](ctx, c, a, p, rulesPath, id, "test")
}
