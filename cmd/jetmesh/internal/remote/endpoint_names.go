package remote

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/google/uuid"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/mesh"
)

// endpointPrefix marks a webhook endpoint's name in place of a subscription name. Subscription names cannot contain a
// colon, so the two never clash.
const endpointPrefix = "endpoint:"

// endpointNames translates between the ids and the names of webhook endpoints. It lists the endpoints on first use.
type endpointNames struct {
	list  func() (map[string]string, error)
	names map[string]string   // names by id
	ids   map[string][]string // ids by name; names need not be unique
	err   error
}

func (c *adminCall) listEndpointNames() (map[string]string, error) {
	answer, err := operate.Call(withoutLink(c.ctx), func(ctx context.Context) (client.WebhookEndpointList, error) { return c.ListWebhookEndpoints(ctx) })
	names := map[string]string{}
	for _, e := range answer.Value.Items {
		names[e.Id] = e.Name
	}
	return names, err
}

// EndpointNamesFromNATS reads the names from NATS, for commands that work without an admin server.
func EndpointNamesFromNATS(ctx context.Context, m *mesh.Mesh) *endpointNames {
	return &endpointNames{list: func() (map[string]string, error) {
		all, err := endpoints.NewRegistry(m).List(ctx)
		names := map[string]string{}
		for i := range all {
			names[all[i].ID] = all[i].Name
		}
		return names, err
	}}
}

func (n *endpointNames) load() error {
	if n.ids == nil {
		n.ids = map[string][]string{}
		n.names, n.err = n.list()
		for _, id := range slices.Sorted(maps.Keys(n.names)) {
			n.ids[n.names[id]] = append(n.ids[n.names[id]], id)
		}
	}
	return n.err
}

// id resolves an endpoint's id, subscription or name to its id. Ids take precedence, so that a name cannot shadow
// another endpoint's id.
func (n *endpointNames) id(given string) (string, error) {
	if id, _ := endpoints.IDOf(given); uuid.Validate(id) == nil {
		return id, nil
	}
	name := strings.TrimPrefix(given, endpointPrefix)
	if err := n.load(); err != nil {
		if strings.Contains(given, ".") {
			return given, nil // may be the id of a configured endpoint, which works without permission to list
		}
		return "", operate.WithTarget("look up endpoint "+name, err)
	}
	if _, isID := n.names[given]; isID {
		return given, nil
	}
	switch ids := n.ids[name]; {
	case len(ids) == 1:
		return ids[0], nil
	case len(ids) > 1:
		return "", settings.NewUsageError(fmt.Errorf("%d endpoints are named %q; give one of their ids: %s", len(ids), name, operate.Clip(strings.Join(ids, ", "), 400)))
	}
	return name, nil // unknown name: let the server report it
}

// Subscription resolves endpoint:NAME, and returns other subscriptions as they are.
func (n *endpointNames) Subscription(given string) (string, error) {
	if !strings.HasPrefix(given, endpointPrefix) {
		return given, nil
	}
	id, err := n.id(given)
	if err == nil && uuid.Validate(id) != nil {
		if err = n.err; err == nil {
			err = operate.NotFound(fmt.Sprintf("no endpoint is named %q: jetmesh webhooks ls lists them", id))
		}
	}
	return endpoints.SubscriptionOf(id), err
}

// name returns an endpoint's name, followed by its id if the name is ambiguous. It returns only the id if the endpoint
// is gone or the token may not list endpoints.
func (n *endpointNames) name(id string) string {
	if n.load() != nil || n.names[id] == "" {
		return id
	}
	if len(n.ids[n.names[id]]) > 1 {
		return n.names[id] + " (" + id + ")"
	}
	return n.names[id]
}

// Label returns endpoint:NAME for an endpoint's subscription, and any other subscription name unchanged.
func (n *endpointNames) Label(subscription string) string {
	if id, ok := endpoints.IDOf(subscription); ok && n.name(id) != id {
		return endpointPrefix + n.name(id)
	}
	return subscription
}

// ids is like [resource.ids], but also resolves endpoint names. An ambiguous name fails the whole command.
func (c *adminCall) ids(k resource, args []string) ([]string, error) {
	ids, err := k.ids(c.cmd, args)
	for i := 0; err == nil && i < len(ids); i++ {
		switch k {
		case endpointResource:
			ids[i], err = c.endpoints.id(ids[i])
		case subscriptionResource:
			ids[i], err = c.endpoints.Subscription(ids[i])
		}
	}
	return distinct(ids), err
}

// displayName returns how to print a record's id. On a terminal, webhook endpoints appear by name.
func (c *adminCall) displayName(k resource, id string) string {
	switch {
	case !c.terminal():
	case k == endpointResource:
		return c.endpoints.name(id)
	case k == subscriptionResource:
		return c.endpoints.Label(id)
	}
	return id
}
