//go:build full

package admin_test

import (
	"fmt"
	"strings"
	"testing"

	"jetmesh/admin/client"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/outbox"
)

func TestTopicShowsTheHealthOfItsEndpoints(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	s := serve(t, env)
	env.Relay(outbox.RelayConfig{})
	runEndpoints(t, env)
	partner := newCustomer(t)
	create := func(name, eventType string) client.WebhookEndpoint {
		const body = `{"name":%q,"url":%q,"secret":%q,"consumers":["webhook-topics"],"eventTypes":[%q]}`
		return decoded[client.WebhookEndpoint](s, "POST", "/webhook-endpoints", fmt.Sprintf(body, name, partner.URL, hookSecret, eventType))
	}
	acme := create("acme", "order.placed")
	create("globex", "order.paid")
	subscriber := func(token, eventType string) client.TopicSubscriber {
		for _, topic := range as[client.TopicList](s, token, "GET", "/topics", "", 200).Items {
			if topic.EventType == eventType && len(topic.Subscribers) == 1 {
				return topic.Subscribers[0]
			}
		}
		return client.TopicSubscriber{Health: &client.SubscriptionHealth{}}
	}
	decoded[client.WebhookEndpoint](s, "POST", "/webhook-endpoints/"+acme.Id+"/disable", `{"reason":"unpaid"}`)
	runStatements(t, env, `select mesh.publish('order.placed', 'order', 'O-' || n, '{}') from generate_series(1, 3) n`)

	var got client.TopicSubscriber
	meshtest.Await(t, "three events to wait for the disabled endpoint", func() bool {
		got = subscriber(s.token, "order.placed")
		return got.Health.State == "disabled" && got.Waiting == 3 && got.Health.Waiting == 3
	})
	if evidence := (*got.Health.Conditions)[0].Evidence; !strings.Contains(evidence, "acme, which is disabled: unpaid") {
		t.Errorf("the evidence is %q, want the endpoint and its reason", evidence)
	}
	meshtest.Await(t, "the other topic to be healthy", func() bool { return subscriber(s.token, "order.paid").Health.State == "healthy" })
	limited := subscriber(s.newToken("viewer", "outbox:subscription:view"), "order.placed").Health
	if text := fmt.Sprint(*limited.Conditions); limited.State != "disabled" || strings.Contains(text, "acme") || strings.Contains(text, "unpaid") {
		t.Errorf("a token that may not see endpoints gets %s: %s; want disabled, without the name and the reason", limited.State, text)
	}
}
