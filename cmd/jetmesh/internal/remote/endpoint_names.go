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
	"jetmesh/mesh"
	"jetmesh/webhook/endpoints"
)

// endpointPrefix marks an endpoint's name where a subscription is shown or expected. No subscription's name has a colon.
const endpointPrefix = "endpoint:"

// endpointNames translates between the ids and the names of webhook endpoints. It lists the endpoints on first use.
type endpointNames struct {
	list  func() (map[string]string, error)
	names map[string]string   // by id
	ids   map[string][]string // by name
	err   error
}

func (c *adminCall) listEndpointNames() (map[string]string, error) {
	answer, err := operate.Ask(withoutLink(c.ctx), func(ctx context.Context) (client.WebhookEndpointList, error) { return c.ListWebhookEndpoints(ctx) })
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

// id finds an endpoint by its id, subscription or name. Ids come first, so that no name can stand in for another endpoint.
func (n *endpointNames) id(given string) (string, error) {
	if id, _ := endpoints.IDOf(given); uuid.Validate(id) == nil {
		return id, nil
	}
	name := strings.TrimPrefix(given, endpointPrefix)
	if err := n.load(); err != nil {
		if strings.Contains(given, ".") {
			return given, nil // may be the id of a configured endpoint, which needs no permission to list
		}
		return "", operate.About("look up endpoint "+name, err)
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
	return name, nil // for the server to refuse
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

// name returns the id itself if the endpoint is gone or the token may not list endpoints, and adds it to a name that several have.
func (n *endpointNames) name(id string) string {
	if n.load() != nil || n.names[id] == "" {
		return id
	}
	if len(n.ids[n.names[id]]) > 1 {
		return n.names[id] + " (" + id + ")"
	}
	return n.names[id]
}

// Label is endpoint:NAME for an endpoint's subscription, and any other subscription as it is.
func (n *endpointNames) Label(subscription string) string {
	if id, ok := endpoints.IDOf(subscription); ok && n.name(id) != id {
		return endpointPrefix + n.name(id)
	}
	return subscription
}

// ids is [kind.ids] with endpoints' names resolved. An ambiguous name refuses the whole command.
func (c *adminCall) ids(k kind, args []string) ([]string, error) {
	ids, err := k.ids(c.cmd, args)
	for i := 0; err == nil && i < len(ids); i++ {
		switch k {
		case ofWebhooks:
			ids[i], err = c.endpoints.id(ids[i])
		case ofSubscriptions:
			ids[i], err = c.endpoints.Subscription(ids[i])
		}
	}
	return distinct(ids), err
}

// resolveSubscriptionFlag lets --subscription take endpoint:NAME.
func (c *adminCall) resolveSubscriptionFlag() error {
	flag := c.cmd.Flags().Lookup("subscription")
	if flag == nil {
		return nil
	}
	name, err := c.endpoints.Subscription(flag.Value.String())
	if err != nil {
		return err
	}
	return flag.Value.Set(name)
}

// shown is a record's name on a terminal, and its id in a pipe.
func (c *adminCall) shown(k kind, id string) string {
	switch {
	case !c.terminal():
	case k == ofWebhooks:
		return c.endpoints.name(id)
	case k == ofSubscriptions:
		return c.endpoints.Label(id)
	}
	return id
}
