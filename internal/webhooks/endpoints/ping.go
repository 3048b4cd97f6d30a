package endpoints

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"jetmesh/mesh"
	"jetmesh/webhook"
)

// PingType is the type of the event that tests an endpoint.
const PingType = "webhook.ping"

// Ping sends a webhook.ping event to an endpoint, even a disabled one. It makes one attempt and adds it to the delivery
// log.
func Ping(ctx context.Context, m *mesh.Mesh, e Endpoint, client webhook.ClientConfig) (Attempt, error) {
	payload, err := json.Marshal(map[string]string{"endpoint": e.Name})
	if err != nil {
		return Attempt{}, fmt.Errorf("webhook: encode a test: %w", err)
	}
	event := mesh.Event{Type: PingType, AggregateType: "webhook-endpoint", AggregateID: e.ID, Payload: payload}
	a, err := webhook.Send(ctx, withHostRestrictions(e.Settings, client), client, event)
	if err != nil {
		return Attempt{}, err
	}
	kept := AttemptOf(a)
	Attempts{m}.record(&e, kept)
	return kept, nil
}

// withHostRestrictions replaces an endpoint's network restrictions and connect timeout with those of the process.
func withHostRestrictions(e webhook.Endpoint, c webhook.ClientConfig) webhook.Endpoint {
	block := !c.AllowPrivateNetworks
	e.BlockPrivateNetworks = &block
	e.AllowedHosts = nil
	e.ConnectTimeout = c.ConnectTimeout
	return e
}

// reachCheckTimeout bounds the DNS lookups of CheckReach, for which an operator is waiting.
const reachCheckTimeout = 2 * time.Second

// CheckReach returns a [mesh.FieldError] if a process with these client settings would refuse the endpoint's URL or
// token URL. It sends no request. It skips masked URLs, which stand for an unchanged value. If byCustomer is set, it
// also refuses the hosts in AllowedHosts, which only operators may use.
func CheckReach(ctx context.Context, e *Endpoint, reach webhook.ClientConfig, byCustomer bool) error {
	client, err := webhook.NewClient(reach)
	if err != nil {
		return err
	}
	urls := map[string]string{"url": e.Settings.URL}
	if o := e.Settings.OAuth; o != nil {
		urls["oauth.tokenUrl"] = o.TokenURL
	}
	ctx, cancel := context.WithTimeout(ctx, reachCheckTimeout)
	defer cancel()
	for field, url := range urls {
		switch refused := (*webhook.RefusedError)(nil); {
		case strings.HasSuffix(url, Hidden):
		case byCustomer && client.Exempts(url):
			return &mesh.FieldError{Field: field, Reason: "cannot be used: only an operator may name this host"}
		case errors.As(client.Check(ctx, url), &refused):
			return &mesh.FieldError{Field: field, Reason: "cannot be used: " + refused.Reason}
		}
	}
	return nil
}
