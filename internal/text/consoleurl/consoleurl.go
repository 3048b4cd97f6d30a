package consoleurl

import (
	"maps"
	"net/url"
	"slices"
	"strings"
)

// Page returns the URL of a console page: a list, whose filters are named like the API's parameters, or one record.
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

// pageByAPIList maps each list of the admin API to the console page that shows it; "" is the overview.
var pageByAPIList = map[string]string{
	"events": "events", "failure-groups": "failures", "compensation-commands": "commands", "sagas": "sagas", "subscriptions": "subscriptions", "webhook-endpoints": "webhooks",
	"dead-letters": "dead-letters", "jobs": "jobs", "audit": "audit", "notification-rules": "notifications", "trace": "find", "overview": "", "relays": "",
	"scheduled-events": "scheduled", "recurring-events": "scheduled", "flows": "flows",
}

// ForAPIRequest returns the URL of the console page that shows the result of an admin API GET request, or "" if there
// is no such page.
func ForAPIRequest(console string, asked *url.URL) string {
	_, path, ok := strings.Cut(asked.EscapedPath(), "/api/v1/admin/outbox/")
	list, id, one := strings.Cut(path, "/")
	id, _, _ = strings.Cut(id, "/") // sub-resources are shown on their record's page
	id, err := url.PathUnescape(id)
	page, known := pageByAPIList[list]
	if !ok || !known || err != nil {
		return ""
	}
	filter := maps.Clone(asked.Query())
	maps.DeleteFunc(filter, func(name string, _ []string) bool { return slices.Contains([]string{"limit", "cursor"}, name) })
	chosen := url.Values{} // the outbox that a single page belongs to
	if outbox := filter.Get("outbox"); outbox != "" && outbox != "*" {
		chosen.Set("outbox", outbox)
	}
	if id == "failure-summary" {
		one = false
		if page == "events" {
			page = "failures"
		}
	}
	switch {
	case page == "":
		return Page(console, chosen)
	case list == "recurring-events":
		chosen.Set("tab", "recurring")
		if one {
			return Page(console, chosen, page, id)
		}
		return Page(console, chosen, page)
	case page == "find":
		return Page(console, url.Values{"id": {id}}, page)
	case filter.Has("payloadText"): // only the search looks inside payloads
		return Page(console, url.Values{"id": filter["payloadText"]}, "find")
	case page == "notifications": // one page shows all rules
		return Page(console, nil, page)
	case page == "dead-letters" && !one: // no page lists dead letters
		return ""
	case page == "failures" && filter.Has("eventType"):
		filter["type"] = filter["eventType"]
		filter.Del("eventType")
	case one:
		return Page(console, chosen, page, id)
	}
	return Page(console, filter, page)
}
