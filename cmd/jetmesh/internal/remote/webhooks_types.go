package remote

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/spf13/cobra"

	"jetmesh"
	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/text/input"
	"jetmesh/internal/webhooks/catalog"
)

var eventTypeResource = resource{noun: "event type", command: "webhooks types", id: "NAME", noShow: true}

func newWebhooksTypes(s *settings.Settings) *cobra.Command {
	list := withAPI(s, &cobra.Command{Use: "ls", Short: "List the event types", Args: settings.CheckArgs(cobra.NoArgs)}, func(c *adminCall, _ []string) error {
		return printOne(c, c.ListWebhookEventTypes, func(t *operate.Table, a operate.Answer[client.WebhookEventTypeList]) {
			t.Header("NAME", "SCHEMA", "DEPRECATED", "DESCRIPTION")
			t.Terminal(operate.Whole("NAME"), operate.Whole("SCHEMA"), operate.Whole("DEPRECATED"), operate.Cut("DESCRIPTION", 20))
			for _, e := range a.Value.Items {
				schema := yesNo(e.Schema != nil)
				if e.SchemaDerived {
					schema = "derived"
				}
				t.Row(e.Name, schema, yesNo(e.Deprecated), operate.Clip(e.Description, 80))
			}
		})
	})
	document := withAPI(s, &cobra.Command{Use: "asyncapi", Short: "Print the catalogue as an AsyncAPI 3.0 document", Args: settings.CheckArgs(cobra.NoArgs)}, func(c *adminCall, _ []string) error {
		answer, err := operate.Call(c.ctx, c.GetWebhookAsyncAPI)
		if err != nil {
			return err
		}
		return operate.PrintJSON(c.out, answer.Body)
	})
	remove := newAction(s, eventTypeResource, action{name: "rm", short: "Remove event types from the catalogue; tenants then get them only where an operator has named them",
		describe: func(*operate.Table, any) string {
			return "was removed from the catalogue: a tenant's endpoint gets it only if `jetmesh webhooks show` lists it as allowed, and other endpoints still receive its events"
		},
		do: func(ctx context.Context, c *client.Client, name string, a *actionFlags) (any, error) {
			return c.DeleteWebhookEventType(ctx, name, client.DeleteWebhookEventTypeParams{IdempotencyKey: a.idempotencyKey(name)})
		}})
	cmd := &cobra.Command{Use: "types", Short: "Describe the event types that partners can receive", Args: settings.CheckArgs(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() }}
	cmd.AddCommand(list, newWebhooksTypesApply(s), remove, document)
	return cmd
}

func newWebhooksTypesApply(s *settings.Settings) *cobra.Command {
	cmd := &cobra.Command{Use: "apply FILE", Short: "Add or replace the event types of a YAML or JSON file", Args: settings.CheckArgs(cobra.ExactArgs(1)),
		Long: `Add or replace the event types of a YAML or JSON file. Other types stay.
A type without a schema gets one from the Go types of the services that handle it.

  order.paid:
    description: The customer has paid.
    schema: {type: object, required: [total], properties: {total: {type: integer}}}
    example: {total: 490}`}
	return withAPI(s, cmd, func(c *adminCall, args []string) error {
		types, err := readEventTypes(args[0])
		if err != nil {
			return settings.NewUsageError(err)
		}
		return c.forEach(eventTypeResource.noun, slices.Sorted(maps.Keys(types)), "", func(name string) error {
			answer, err := operate.Call(c.ctx, func(ctx context.Context) (client.WebhookEventType, error) {
				return c.PutWebhookEventType(ctx, name, types[name])
			})
			if err != nil {
				return err
			}
			if c.json {
				return operate.PrintJSON(c.out, answer.Body)
			}
			_, err = fmt.Fprintf(c.out, "event type %s is stored\n", name)
			return err
		})
	})
}

// An eventTypeEntry is an event type in the file.
type eventTypeEntry struct {
	Description string          `yaml:"description"`
	Schema      json.RawMessage `yaml:"schema"`
	Example     json.RawMessage `yaml:"example"`
	Deprecated  bool            `yaml:"deprecated"`
}

// readEventTypes checks the whole file, so that a mistake stores nothing.
func readEventTypes(path string) (map[string]client.WebhookEventTypeInput, error) {
	entries, err := input.DecodeYAML[eventTypeEntry](path, input.Prose)
	if err != nil {
		return nil, err
	}
	if len(entries) == 0 {
		return nil, fmt.Errorf("%s: holds no event types", path)
	}
	types := map[string]client.WebhookEventTypeInput{}
	var errs []error
	for _, name := range slices.Sorted(maps.Keys(entries)) {
		e := entries[name]
		t := client.WebhookEventTypeInput{Description: e.Description, Deprecated: e.Deprecated}
		if e.Example != nil {
			t.Example = e.Example
		}
		err := catalog.Type{Name: name, Description: e.Description, Schema: e.Schema, Example: e.Example}.Validate()
		schema := json.NewDecoder(bytes.NewReader(e.Schema))
		schema.UseNumber()
		if e.Schema != nil && schema.Decode(&t.Schema) != nil {
			err = fmt.Errorf("schema of %s must be a mapping, such as {type: object}", name)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", path, err))
		}
		types[name] = t
	}
	return types, errors.Join(errs...)
}

func newWebhooksGuide(s *settings.Settings) *cobra.Command {
	cmd := &cobra.Command{Use: "guide", Short: "Print the page for partners, with your event types, as Markdown", Args: settings.CheckArgs(cobra.NoArgs)}
	return withAPI(s, cmd, func(c *adminCall, _ []string) error {
		answer, err := operate.Call(c.ctx, c.ListWebhookEventTypes)
		if err != nil {
			return err
		}
		var list struct{ Items []catalog.Type }
		if err := json.Unmarshal(answer.Body, &list); err != nil {
			return err
		}
		guide := jetmesh.WebhookGuide + catalog.Markdown(list.Items)
		if c.json {
			return settings.PrintJSON(c.out, map[string]string{"markdown": guide})
		}
		_, err = io.WriteString(c.out, guide)
		return err
	})
}
