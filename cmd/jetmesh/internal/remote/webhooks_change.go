package remote

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/text/input"
	"jetmesh/internal/webhooks/endpoints"
)

// endpointFlags holds the flags for a webhook endpoint's fields.
type endpointFlags struct {
	input                        client.WebhookEndpointInput
	method, scheme               string
	topics                       []string
	headers, removeHeaders       []string
	signing, retryClientErrors   bool
	requestTimeout, disableAfter time.Duration
	options                      endpointOptions
	act                          actionFlags
}

func (f *endpointFlags) register(cmd *cobra.Command) {
	flags, in := cmd.Flags(), &f.input
	flags.StringVar(&in.Name, "name", "", "name of the endpoint")
	flags.StringVar(&in.Url, "url", "", "URL that events are sent to")
	flags.StringArrayVar(&in.EventTypes, "type", nil, "only events of this type, or of a prefix such as order.*; may be repeated")
	flags.StringArrayVar(&f.topics, "topic", nil, "published event type that the endpoint gets, in place of --subscriber and --type; may be repeated")
	flags.StringVar(&in.Tenant, "tenant", "", "only this tenant's events, of the types that are named or in the catalogue; cannot be changed once set")
	flags.BoolVar(&in.AllTenants, "all-tenants", false, "the events of every tenant (default: only events without a tenant)")
	flags.StringArrayVar(&f.headers, "header", nil, "extra request header, NAME=VALUE; may be repeated")
	flags.BoolVar(&f.signing, "signing", true, "sign the requests")
	flags.StringVar(&f.scheme, "signature-scheme", "", "sha256, standard (Standard Webhooks) or both (default: both with a whsec_ secret, else sha256)")
	flags.StringVar(&f.method, "method", "", "POST, PUT, PATCH or DELETE (default POST)")
	flags.StringVar(&in.ContentType, "content-type", "", "content type of requests (default: the event's own)")
	flags.IntVar(&in.SuccessStatusMin, "success-status-min", 0, "lowest HTTP status that counts as success (default 200)")
	flags.IntVar(&in.SuccessStatusMax, "success-status-max", 0, "highest HTTP status that counts as success (default 299)")
	flags.BoolVar(&f.retryClientErrors, "retry-client-errors", true, "retry after a 4xx response")
	flags.DurationVar(&f.requestTimeout, "request-timeout", 0, "request timeout, from connecting to the end of the response, 1s to 5m (default 15s)")
	flags.IntVar(&in.Concurrency, "concurrency", 0, "concurrent requests (default 16)")
	flags.IntVar(&in.RatePerSecond, "rate", 0, "requests per second (default: no limit)")
	flags.IntVar(&in.MaxRetries, "max-attempts", 0, "attempts, including the first (default 300: about a day; with --owner, as many as fit into 23 hours)")
	flags.DurationVar(&f.disableAfter, "disable-after", 0, "disable the endpoint after every request has failed for this long; negative: never (default 120h)")
	settings.CommandLineOnly(cmd, "name", "url", "type", "topic", "tenant", "all-tenants", "header", "signing", "signature-scheme", "method", "content-type", "success-status-min", "success-status-max",
		"retry-client-errors", "request-timeout", "concurrency", "rate", "max-attempts", "disable-after")
	settings.CheckEmpty(cmd, "tenant")
	completeValues(cmd, "signature-scheme", "sha256", "standard", "both")
	completeValues(cmd, "method", "POST", "PUT", "PATCH", "DELETE")
	f.options.register(cmd)
	f.act.register(cmd)
}

// apply sets the fields whose flags were given. Headers are added; other lists replace the old ones.
func (f *endpointFlags) apply(cmd *cobra.Command, to *client.WebhookEndpointInput) error {
	errs := []error{f.options.apply(cmd, to)}
	for _, name := range f.removeHeaders {
		if !removeHeader(to.Headers, name) {
			errs = append(errs, errors.New("--remove-header names a header that the endpoint does not have: `jetmesh webhooks show` lists them"))
		}
	}
	for name, take := range map[string]func(){
		"name": func() { to.Name = f.input.Name }, "url": func() { to.Url = f.input.Url }, "type": func() { to.EventTypes = f.input.EventTypes },
		"signing": func() { to.SigningEnabled = &f.signing }, "signature-scheme": func() { to.SignatureScheme = client.WebhookEndpointInputSignatureScheme(f.scheme) },
		"method":             func() { to.Method = client.WebhookEndpointInputMethod(strings.ToUpper(f.method)) },
		"content-type":       func() { to.ContentType = f.input.ContentType },
		"success-status-min": func() { to.SuccessStatusMin = f.input.SuccessStatusMin }, "success-status-max": func() { to.SuccessStatusMax = f.input.SuccessStatusMax },
		"retry-client-errors": func() { to.RetryClientErrors = &f.retryClientErrors },
		"concurrency":         func() { to.Concurrency = f.input.Concurrency }, "rate": func() { to.RatePerSecond = f.input.RatePerSecond },
		"max-attempts": func() { to.MaxRetries = f.input.MaxRetries },
		"request-timeout": func() {
			to.RequestTimeoutSeconds = int(f.requestTimeout / time.Second)
			if f.requestTimeout%time.Second != 0 {
				errs = append(errs, errors.New("--request-timeout must be whole seconds"))
			}
		},
		"disable-after": func() {
			to.DisableAfterSeconds = max(int(f.disableAfter/time.Second), -1)
			if f.disableAfter%time.Second != 0 {
				errs = append(errs, errors.New("--disable-after must be whole seconds"))
			}
		},
		"tenant": func() { to.Tenant = f.input.Tenant },
		"all-tenants": func() {
			to.AllTenants = true
			if f.input.Tenant != "" {
				errs = append(errs, errors.New("give --tenant or --all-tenants, not both"))
			}
			if !f.input.AllTenants {
				errs = append(errs, errors.New("--all-tenants cannot be turned off: leave it out, or give --tenant"))
			}
		},
		"topic": func() {
			to.EventTypes = f.topics
			errs = append(errs, checkTopicFlag(cmd, to))
		},
		"header": func() {
			if to.Headers == nil {
				to.Headers = map[string]string{}
			}
			for _, text := range f.headers {
				name, value, err := cutHeader(text)
				removeHeader(to.Headers, name)
				to.Headers[name] = value
				errs = append(errs, err)
			}
		},
	} {
		if cmd.Flags().Changed(name) {
			take()
		}
	}
	if err := errors.Join(errs...); err != nil {
		return settings.NewUsageError(err)
	}
	return nil
}

// removeHeader ignores case, and reports whether the header was there.
func removeHeader(headers map[string]string, name string) bool {
	before := len(headers)
	maps.DeleteFunc(headers, func(have, _ string) bool { return strings.EqualFold(have, name) })
	return len(headers) < before
}

// changeWebhook sends a change and prints the endpoint. It also prints a newly generated secret, because the API never
// returns secrets.
func (c *adminCall) changeWebhook(result, generated string, change func(context.Context) (client.WebhookEndpoint, error)) error {
	answer, err := operate.Call(c.ctx, change)
	if err != nil {
		return err
	}
	for _, warning := range answer.Value.Warnings {
		if !strings.HasPrefix(warning, "PUT ") { // hide warnings about omitted fields: update omits only what a flag removed
			c.printHint("warning: %s", operate.Printable(warning))
		}
	}
	if !c.json {
		name := answer.Value.Id
		if c.terminal() {
			name = answer.Value.Name + " (" + name + ")"
		}
		text := fmt.Sprintf("endpoint %s %s\n", operate.Printable(name), result)
		if generated != "" {
			text += fmt.Sprintf("secret %s\n", generated)
		}
		_, err = fmt.Fprint(c.out, text)
		return err
	}
	body := answer.Body
	if generated != "" {
		var fields map[string]any
		if err := json.Unmarshal(body, &fields); err != nil {
			return err
		}
		fields["secret"] = generated
		if body, err = json.Marshal(fields); err != nil {
			return err
		}
	}
	return operate.PrintJSON(c.out, body)
}

// checkTopicFlag refuses --topic where it would not mean exactly the published events of those types.
func checkTopicFlag(cmd *cobra.Command, e *client.WebhookEndpointInput) error {
	switch {
	case e.Owner != "":
		return errors.New("--topic does not go with --owner: create the owner, then run `jetmesh topics subscribe " + e.Owner + " TYPE --from now`")
	case cmd.Flags().Changed("type") || cmd.Flags().Changed("subscriber"):
		return errors.New("--topic replaces --subscriber and --type: for written events too, add --subscriber " + endpoints.TopicsConsumer + " and name every type with --type")
	case !slices.Contains(e.Consumers, endpoints.TopicsConsumer):
		return errors.New("--topic needs an endpoint that was created with --topic, because its subscribers are fixed: create another endpoint")
	}
	return nil
}

func newWebhooksCreate(s *settings.Settings) *cobra.Command {
	var f endpointFlags
	var secret secretFlag
	var consumers []string
	var owner string
	var ordered, unordered bool
	cmd := &cobra.Command{Use: "create --name N --url URL", Short: "Create an endpoint for events that reach NATS from now on", Args: settings.CheckArgs(noArgsBesideHeaders),
		Long: `Create an endpoint for events that reach NATS from now on.

Requests are signed: give the receiver the secret that is printed. It is shown only once.

With --topic the endpoint gets published events of those types, from every outbox.

It gets a tenant's events only with --tenant or --all-tenants.

With --owner the endpoint is the handler of a subscriber, for a service in any language. It also gets
the events that are waiting. An event is handled on 2xx, exhausted on 410 or 422, and otherwise retried.`}
	withAPI(s, cmd, func(c *adminCall, _ []string) error {
		f.input.Name = cmp.Or(f.input.Name, owner)
		if f.input.Name == "" || f.input.Url == "" {
			return settings.NewUsageError(errors.New("give --name and --url"))
		}
		e := client.WebhookEndpointInput{Name: f.input.Name, Consumers: consumers, Owner: owner, Ordered: ordered, Unordered: unordered}
		if len(f.topics) > 0 && len(consumers) == 0 {
			e.Consumers = []string{endpoints.TopicsConsumer}
		}
		if err := errors.Join(f.apply(cmd, &e), f.act.prepare(1)); err != nil {
			return err
		}
		generated := ""
		if f.signing {
			text, isNew, err := secret.read()
			if err != nil {
				return err
			}
			e.Secret = text
			if isNew {
				generated = text
			}
		}
		return c.withSecret("new endpoint", []string{f.input.Name}, f.act.key, generated, func(string) error {
			return c.changeWebhook("was created", generated, func(ctx context.Context) (client.WebhookEndpoint, error) {
				return c.CreateWebhookEndpoint(ctx, e, client.CreateWebhookEndpointParams{IdempotencyKey: f.act.key})
			})
		})
	})
	cmd.Flags().StringArrayVar(&consumers, "subscriber", nil, "subscriber whose events the endpoint gets; may be repeated, and cannot be changed (default webhook)")
	cmd.Flags().StringVar(&owner, "owner", "", "make it the handler of this subscriber, instead of a tap; --name is then optional")
	cmd.Flags().BoolVar(&ordered, "ordered", false, "send the events of an aggregate one at a time, as --owner does; cannot be changed")
	cmd.Flags().BoolVar(&unordered, "unordered", false, "with --owner: send the events of an aggregate side by side; cannot be changed")
	settings.CommandLineOnly(cmd, "subscriber", "owner", "ordered", "unordered")
	settings.CheckEmpty(cmd, "owner")
	f.register(cmd)
	secret.register(cmd)
	return cmd
}

func newWebhooksUpdate(s *settings.Settings) *cobra.Command {
	f := endpointFlags{act: actionFlags{hasIfMatch: true}}
	var secret string
	cmd := &cobra.Command{Use: "update ID", Short: "Change the given fields of an endpoint", Args: settings.CheckArgs(cobra.ExactArgs(1)),
		Long: `Change the given fields of an endpoint. It is refused if someone else changes the endpoint meanwhile.`}
	withAPI(s, cmd, func(c *adminCall, args []string) error {
		ids, err := c.ids(endpointResource, args)
		if err != nil {
			return err
		}
		if err := f.act.prepare(1); err != nil {
			return err
		}
		text := ""
		if secret != "" {
			if text, err = input.ReadSecret(secret, input.SigningKey); err != nil {
				return settings.NewUsageError(fmt.Errorf("--secret-file: %w", err))
			}
		}
		return c.forEach(endpointResource.noun, ids, f.act.key, func(id string) error {
			before, err := operate.Call(c.ctx, func(ctx context.Context) (client.WebhookEndpoint, error) {
				return c.GetWebhookEndpoint(ctx, id)
			})
			if err != nil {
				return err
			}
			e := unchangedInput(before.Value)
			e.Secret = text
			e.NameTypes = cmd.Flags().Changed("type") || cmd.Flags().Changed("topic")
			if err := f.apply(cmd, &e); err != nil {
				return err
			}
			return c.changeWebhook("was updated", "", func(ctx context.Context) (client.WebhookEndpoint, error) {
				return c.UpdateWebhookEndpoint(ctx, id, e, client.UpdateWebhookEndpointParams{IdempotencyKey: f.act.key, IfMatch: cmp.Or(f.act.ifMatch, before.ETag)})
			})
		})
	})
	f.register(cmd)
	cmd.Flags().StringVar(&secret, "secret-file", "", "file with a signing secret that replaces all others at once; for an overlap use rotate (default: the secrets stay)")
	cmd.Flags().StringArrayVar(&f.removeHeaders, "remove-header", nil, "stop sending the header of this name; may be repeated")
	settings.CommandLineOnly(cmd, "secret-file", "remove-header")
	return cmd
}

// unchangedInput returns an update that leaves e unchanged. The server keeps the stored value of any field that is sent
// back masked.
func unchangedInput(e client.WebhookEndpoint) client.WebhookEndpointInput {
	return client.WebhookEndpointInput{
		Name: e.Name, Url: e.Url, Consumers: e.Consumers, EventTypes: e.EventTypes, SigningEnabled: &e.SigningEnabled,
		SignatureScheme: client.WebhookEndpointInputSignatureScheme(e.SignatureScheme), Method: client.WebhookEndpointInputMethod(e.Method), ContentType: e.ContentType,
		Headers: e.Headers, SuccessStatusMin: e.SuccessStatusMin, SuccessStatusMax: e.SuccessStatusMax, RetryClientErrors: e.RetryClientErrors,
		RequestTimeoutSeconds: e.RequestTimeoutSeconds, Concurrency: e.Concurrency, RatePerSecond: e.RatePerSecond, MaxRetries: e.MaxRetries,
		DisableAfterSeconds: e.DisableAfterSeconds, Tls: e.Tls, Oauth: e.Oauth,
	}
}
