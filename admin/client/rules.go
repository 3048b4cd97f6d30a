package client

import (
	"context"
	"net/http"
)

const rules = "notification-rules"

// ListNotificationRules returns all notification rules, the oldest first.
func (c *Client) ListNotificationRules(ctx context.Context) (NotificationRuleList, error) {
	return get[NotificationRuleList](ctx, c, nil, rules)
}

// GetNotificationRule returns a rule.
func (c *Client) GetNotificationRule(ctx context.Context, id string) (NotificationRule, error) {
	return get[NotificationRule](ctx, c, nil, rules, id)
}

// CreateNotificationRule makes a rule.
func (c *Client) CreateNotificationRule(ctx context.Context, r NotificationRuleInput, p ...CreateNotificationRuleParams) (NotificationRule, error) {
	return post[NotificationRule](ctx, c, r, p, rules)
}

// UpdateNotificationRule replaces a rule. A webhook target that is sent back in its masked form keeps its stored value.
func (c *Client) UpdateNotificationRule(ctx context.Context, id string, r NotificationRuleInput, p ...UpdateNotificationRuleParams) (NotificationRule, error) {
	return call[NotificationRule](ctx, c, http.MethodPut, r, p, []string{rules, id})
}

// DeleteNotificationRule removes a rule, and drops its unsent notifications.
func (c *Client) DeleteNotificationRule(ctx context.Context, id string, p ...DeleteNotificationRuleParams) (NotificationRule, error) {
	return call[NotificationRule](ctx, c, http.MethodDelete, nil, p, []string{rules, id})
}

// TestNotificationRule sends a test to each receiver of a rule, also if it is disabled.
func (c *Client) TestNotificationRule(ctx context.Context, id string, a Action, p ...TestNotificationRuleParams) (NotificationTest, error) {
	return post[NotificationTest](ctx, c, a, p, rules, id, "test")
}
