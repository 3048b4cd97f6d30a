package remote

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/text/input"
)

// endpointOptions holds the flags for an endpoint's header filter, batching, transformation and credentials. An empty
// value removes a setting.
type endpointOptions struct {
	match, scopes []string
	batch         int
}

func (o *endpointOptions) register(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringArrayVar(&o.match, "match", nil, "only events with this header, NAME=VALUE; may be given once for each name, and all must match")
	flags.StringArrayVar(&o.scopes, "oauth-scope", nil, "OAuth scope to request; may be repeated")
	flags.IntVar(&o.batch, "batch", 1, "events in one request, up to 100")
	settings.CommandLineOnly(cmd, "match", "oauth-scope", "batch")
	for name, help := range map[string]string{
		"transform":         "CEL expression over event and data, whose value is sent; null sends nothing",
		"ca-file":           "PEM certificates to trust for this endpoint, in addition to the system's",
		"client-cert-file":  "PEM client certificate to present to the receiver",
		"client-key-file":   "PEM key of the client certificate",
		"oauth-token-url":   "token URL for the OAuth client credentials grant",
		"oauth-client-id":   "OAuth client id",
		"oauth-secret-file": "file that holds the client secret",
		"oauth-audience":    "OAuth audience to request",
	} {
		flags.String(name, "", help)
		settings.CommandLineOnly(cmd, name)
	}
}

// apply changes the settings whose flags were given.
func (o *endpointOptions) apply(cmd *cobra.Command, to *client.WebhookEndpointInput) error {
	flags := cmd.Flags()
	var errs []error
	tls, oauth, transform := cmp.Or(to.Tls, new(client.WebhookTLS)), cmp.Or(to.Oauth, new(client.WebhookOAuth)), new("")
	for name, field := range map[string]*string{
		"transform": transform, "ca-file": &tls.Ca, "client-cert-file": &tls.Certificate, "client-key-file": &tls.Key,
		"oauth-token-url": &oauth.TokenUrl, "oauth-client-id": &oauth.ClientId, "oauth-secret-file": &oauth.ClientSecret, "oauth-audience": &oauth.Audience,
	} {
		if !flags.Changed(name) {
			continue
		}
		*field = flags.Lookup(name).Value.String()
		if *field != "" && strings.HasSuffix(name, "-file") {
			var err error
			if *field, err = readCredential(name, *field); err != nil {
				errs = append(errs, fmt.Errorf("--%s: %w", name, err))
			}
		}
		switch {
		case field == transform:
			to.Transform = transform
		case strings.HasPrefix(name, "oauth-"):
			to.Oauth = oauth
		default:
			to.Tls = tls
		}
	}
	if flags.Changed("oauth-scope") {
		to.Oauth = oauth
		oauth.Scopes = strings.Fields(strings.Join(o.scopes, " "))
	}
	if flags.Changed("oauth-token-url") && oauth.TokenUrl == "" {
		*oauth = client.WebhookOAuth{}
	}
	if flags.Changed("client-cert-file") && tls.Certificate == "" {
		tls.Key = ""
	}
	if flags.Changed("batch") {
		to.BatchSize = cmp.Or(o.batch, 1)
	}
	if flags.Changed("match") {
		to.Match = &map[string]string{}
	}
	for _, text := range o.match {
		if name, value, ok := strings.Cut(text, "="); ok {
			if other, given := (*to.Match)[name]; given && other != value {
				errs = append(errs, fmt.Errorf("--match gives %.60q two values, but an event must match all: create one endpoint for each value", name))
			}
			(*to.Match)[name] = value
		} else if text != "" {
			errs = append(errs, errors.New("--match must be NAME=VALUE"))
		}
	}
	return errors.Join(errs...)
}

// readCredential reads the file that a flag names: an OAuth client secret, or PEM text.
func readCredential(flag, path string) (string, error) {
	if flag == "oauth-secret-file" {
		return input.ReadSecret(path, input.Token)
	}
	text, err := input.ReadText(path)
	text = strings.TrimSpace(text)
	if text == "" && err == nil {
		err = errors.New("the file is empty")
	}
	return text, err
}

func showWebhookOptions(t *operate.Table, e *client.WebhookEndpoint) {
	switch {
	case e.AllTenants:
		t.Field("tenants", "all")
	case e.Tenant == "":
		t.Field("tenants", "none chosen: only events without a tenant")
	default:
		t.Field("tenant", e.Tenant)
		t.Field("allowed types", strings.Join(append(slices.Clone(e.NamedTypes), "those of the catalogue"), ", "))
	}
	if u := e.Unsent; u != nil && !u.Resent {
		t.Field("missed tenants' events since", u.TenantsSince)
	}
	if u := e.Unsent; u != nil && !u.TypesSince.IsZero() {
		t.Field("withheld types", strings.Join(u.Types, ", "))
	}
	for _, name := range slices.Sorted(maps.Keys(e.Match)) {
		t.Field("match", name+"="+e.Match[name])
	}
	if e.Ordered {
		t.Field("ordered", "by aggregate")
	}
	if e.BatchSize > 1 {
		t.Field("batch", fmt.Sprintf("up to %d events", e.BatchSize))
	}
	t.Field("transform", e.Transform)
	if e.Tls != nil {
		t.Field("own CA", yesNo(e.Tls.Ca != ""))
		t.Field("client certificate", yesNo(e.Tls.Certificate != ""))
	}
	if e.Oauth != nil {
		t.Field("oauth", e.Oauth.ClientId+" at "+e.Oauth.TokenUrl)
	}
}
