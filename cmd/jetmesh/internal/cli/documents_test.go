package cli

import (
	"jetmesh/admin/client"
)

// These types are what `show` prints as JSON: the API's answer, and its ETag.
type (
	commandDocument struct {
		client.CommandDetail
		ETag string `json:"etag"`
	}
	ruleDocument struct {
		client.NotificationRule
		ETag string `json:"etag"`
	}
	eventDocument struct {
		client.EventDetail
		ETag string `json:"etag"`
	}
)
