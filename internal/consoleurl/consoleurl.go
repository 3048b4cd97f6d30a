// Package consoleurl makes the addresses of the web console's pages.
package consoleurl

import (
	"maps"
	"net/url"
	"slices"
	"strings"
)

// Page is the address of a page: of a list, whose filters have the names of the API's parameters, or of one record.
//
//	Page("https://mesh.example.com", nil, "events", id)
//	Page("https://mesh.example.com", url.Values{"status": {"failed"}}, "events")
func Page(console string, filter url.Values, path ...string) string {
	address := strings.TrimSuffix(console, "/")
	for _, part := range path {
		address += "/" + url.PathEscape(part)
	}
	if len(filter) > 0 {
		address += "?" + filter.Encode()
	}
	return address
}

// pages are called otherwise than the API's lists; "" is the overview.
var pages = map[string]string{
	"events": "events", "failure-groups": "failures", "compensation-commands": "commands", "sagas": "sagas", "subscriptions": "subscriptions", "webhook-endpoints": "webhooks",
	"dead-letters": "dead-letters", "jobs": "jobs", "audit": "audit", "notification-rules": "notifications", "trace": "find", "overview": "", "relays": "",
	"scheduled-events": "scheduled",
}

// OfAnswer is the page that shows what a GET request to the admin API answers, "" if none does.
func OfAnswer(console string, asked *url.URL) string {
	_, path, ok := strings.Cut(asked.EscapedPath(), "/api/v1/admin/outbox/")
	list, id, one := strings.Cut(path, "/")
	id, _, _ = strings.Cut(id, "/") // sub-resources are shown on their record's page
	id, err := url.PathUnescape(id)
	page, known := pages[list]
	if !ok || !known || err != nil {
		return ""
	}
	filter := maps.Clone(asked.Query())
	maps.DeleteFunc(filter, func(name string, _ []string) bool { return slices.Contains([]string{"limit", "cursor"}, name) })
	if id == "failure-summary" {
		if one = false; page == "events" {
			page = "failures"
		}
	}
	switch {
	case page == "":
		return Page(console, nil)
	case page == "find":
		return Page(console, url.Values{"id": {id}}, page)
	case page == "notifications": // has all rules
		return Page(console, nil, page)
	case page == "dead-letters" && !one: // are listed on no page
		return ""
	case page == "failures" && filter.Has("eventType"):
		filter["type"] = filter["eventType"]
		filter.Del("eventType")
	case one:
		return Page(console, nil, page, id)
	}
	return Page(console, filter, page)
}
