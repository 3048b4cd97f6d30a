package endpoints

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"jetmesh/internal/jsx/hookstream"
	"jetmesh/mesh"
	"jetmesh/webhook"
)

// PingType is the type of the event that tests an endpoint.
const PingType = "webhook.ping"

// Ping sends an event of type webhook.ping to an endpoint, with one attempt, whether it is enabled or not, and notes it.
func Ping(ctx context.Context, m *mesh.Mesh, e Endpoint, client webhook.ClientConfig) (Attempt, error) {
	payload, err := json.Marshal(map[string]string{"endpoint": e.Name})
	if err != nil {
		return Attempt{}, fmt.Errorf("webhook: encode a test: %w", err)
	}
	event := mesh.Event{Type: PingType, AggregateType: "webhook-endpoint", AggregateID: e.ID, Payload: payload}
	logsFailures, _ := hookstream.Usable(ctx, m.JetStream(), hookstream.Of(m.Names).Failures()) // the ping is worth more than its entry there
	a, err := webhook.Send(ctx, restricted(e.Settings, client), client, event)
	if err != nil {
		return Attempt{}, err
	}
	kept := AttemptOf(a)
	Attempts{m}.note(e.ID, kept, logsFailures)
	return kept, nil
}

// restricted are an endpoint's settings with the process's restrictions on hosts.
func restricted(e webhook.Endpoint, c webhook.ClientConfig) webhook.Endpoint {
	block := !c.AllowPrivateNetworks
	e.BlockPrivateNetworks, e.AllowedHosts, e.ConnectTimeout = &block, nil, c.ConnectTimeout
	return e
}

// checkTime bounds the look-up of a host while an operator waits.
const checkTime = 2 * time.Second

// CheckReach returns a [mesh.FieldError] if a process with these settings would refuse the endpoint's address. It sends nothing. A URL
// that is given as it is shown stays unchanged, and is not checked.
// A customer may not name one of the allowed hosts, which are the operator's own.
func CheckReach(ctx context.Context, e *Endpoint, reach webhook.ClientConfig, byCustomer bool) error {
	client, err := webhook.NewClient(reach)
	if err != nil {
		return err
	}
	urls := map[string]string{"url": e.Settings.URL}
	if o := e.Settings.OAuth; o != nil {
		urls["oauth.tokenUrl"] = o.TokenURL
	}
	ctx, cancel := context.WithTimeout(ctx, checkTime)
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
