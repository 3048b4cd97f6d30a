package consoleurl_test

import (
	"net/url"
	"testing"

	"jetmesh/internal/text/consoleurl"
)

func TestAPIRequestMapsToItsConsolePage(t *testing.T) {
	for asked, want := range map[string]string{
		"overview": "https://mesh.example.com",
		"relays":   "https://mesh.example.com",
		"events?status=failed&status=skipped&consumer=mail&limit=50&cursor=x": "https://mesh.example.com/events?consumer=mail&status=failed&status=skipped",
		"events/0197a3c2":                          "https://mesh.example.com/events/0197a3c2",
		"events/0197a3c2?outbox=shop":              "https://mesh.example.com/events/0197a3c2?outbox=shop",
		"overview?outbox=*":                        "https://mesh.example.com",
		"events/failure-summary":                   "https://mesh.example.com/failures",
		"failure-groups?eventType=a.b":             "https://mesh.example.com/failures?type=a.b",
		"compensation-commands/a%2Fb":              "https://mesh.example.com/commands/a%2Fb",
		"compensation-commands?commandType=refund": "https://mesh.example.com/commands?commandType=refund",
		"compensation-commands/failure-summary":    "https://mesh.example.com/commands",
		"webhook-endpoints/7/deliveries?limit=50":  "https://mesh.example.com/webhooks/7",
		"subscriptions/mail":                       "https://mesh.example.com/subscriptions/mail",
		"notification-rules/7":                     "https://mesh.example.com/notifications",
		"trace/order%20%2F%3F1":                    "https://mesh.example.com/find?id=order+%2F%3F1",
		"dead-letters/17":                          "https://mesh.example.com/dead-letters/17",
		"dead-letters":                             "",
		"rates":                                    "",
		"me":                                       "",
	} {
		u, err := url.Parse("http://127.0.0.1:8080/behind/api/v1/admin/outbox/" + asked)
		if err != nil {
			t.Fatal(err)
		}
		if got := consoleurl.ForAPIRequest("https://mesh.example.com/", u); got != want {
			t.Errorf("%s: %s, want %s", asked, got, want)
		}
	}
}
