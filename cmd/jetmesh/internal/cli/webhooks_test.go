package cli

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/lab/testkit/clitest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/webhook"
)

// Endpoints are made, tried, changed, given another secret, disabled, enabled and removed from the command line; what was sent is listed, and
// sent again.
func TestWebhooks(t *testing.T) {
	t.Parallel()
	o := operated(t)
	reach := webhook.ClientConfig{AllowedHosts: []string{"127.0.0.1"}}
	o.admin.Service.WebhookClient = reach
	runner, err := endpoints.NewRunner(endpoints.RunnerConfig{Conn: o.NC, Mesh: mesh.Config{Logger: o.Log}, Client: reach})
	if err != nil {
		t.Fatal(err)
	}
	o.Run("runner of endpoints", runner.Run)
	o.Relay(outbox.RelayConfig{})
	r := clitest.NewHookReceiver(t)
	file := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(file, []byte("s3cr3t of the test\n"), 0o600); err != nil {
		t.Fatal(err)
	}

	o.expect(exitUsage, "", "give --name and --url", "webhooks create")
	o.expect(exitUsage, "", "--header must be NAME=VALUE", "webhooks create --name n --url u --header s3cr3t")
	o.expect(exitUsage, "", "no such file", "webhooks create --name n --url u --secret-file /nowhere")
	o.expect(exitUsage, "", "url cannot be used", "webhooks create --name n --url ftp://example.com")
	o.expect(exitUsage, "", "at least one event id", "webhooks resend x")
	r.Knows(clitest.SecretIn(t, o.expect(exitOK, "was created", "", "webhooks create --name acme --url "+r.URL+"/s3cr3t-path --subscriber orders --type order.*")))
	list := answers[client.WebhookEndpointList](o, exitOK, "webhooks ls")[0].Items
	if len(list) != 1 || !list[0].Enabled || !slices.Equal(list[0].Consumers, []string{"orders"}) || !slices.Equal(list[0].EventTypes, []string{"order.*"}) {
		t.Fatalf("want one enabled endpoint for order.* of orders, got %+v", list)
	}
	id := list[0].Id
	o.awaitCompletion(id+"\nacme\n", "webhooks show")
	o.expect(exitOK, "answered 200", "", "webhooks ping "+id)

	event := meshtest.Event("orders")
	event.Type = "order.created"
	sent := o.Write(event)[0].Row.ID
	meshtest.Await(t, "the event", func() bool { return r.Count(sent) == 1 })
	o.await(sent, "webhooks deliveries "+id)
	o.expect(exitOK, "is queued for the endpoint", "", "webhooks resend "+id+" "+sent+" --reason lost")
	meshtest.Await(t, "the event again", func() bool { return r.Count(sent) == 2 })

	o.expect(exitOK, sent, "", "webhooks deliveries --status 200 --since 1h")
	o.expect(exitOK, "(100.0%)", "", "webhooks stats "+id)
	o.expect(exitUsage, "", "give --since", "webhooks replay-exhausted "+id)
	o.expect(exitOK, "0 events would be replayed", "", "webhooks replay-exhausted "+id+" --since 1h --dry-run")
	o.expect(exitOK, "1 event would be replayed", "", "webhooks resend "+id+" --since 1h --dry-run")

	if out := o.expect(exitOK, "orders", "", "webhooks show "+id); strings.Contains(out, "s3cr3t") {
		t.Errorf("the secret is shown: %s", out)
	}
	o.expect(exitOK, "was updated", "", "webhooks update "+id+" --name globex --header X-Key=s3cr3t --disable-after -1s --request-timeout 100s")
	changed := answers[struct {
		client.WebhookEndpoint
		Etag string `json:"etag"`
	}](o, exitOK, "webhooks show "+id)[0]
	if changed.Name != "globex" || changed.DisableAfterSeconds != -1 || changed.RequestTimeoutSeconds != 100 || changed.Headers["X-Key"] != endpoints.Hidden || !slices.Equal(changed.EventTypes, []string{"order.*"}) {
		t.Errorf("want globex with the new timeouts, a hidden X-Key and its types kept, got %+v", changed)
	}
	o.expect(exitOK, "was updated", "", "webhooks update "+id+" --header X-Shop=1 --header X-Old=1")
	o.expect(exitOK, "was updated", "", "webhooks update "+id+" --header x-shop=2 --remove-header x-old")
	o.expect(exitOK, "X-Key, x-shop\n", "", "webhooks show "+id)
	if changed.SignatureScheme != webhook.SchemeBoth {
		t.Errorf("a new endpoint with a whsec_ secret signs by %q", changed.SignatureScheme)
	}
	o.expect(exitOK, "answered 200", "", "webhooks ping "+id) // URL and secret are what they were
	o.expect(exitOK, "has a new secret", "", "webhooks rotate "+id+" --overlap 1h --secret-file "+file)
	r.Knows("s3cr3t of the test")
	o.expect(exitOK, "answered 200", "", "webhooks ping "+id)
	rotated := answers[struct {
		client.WebhookEndpoint
		Secret string `json:"secret"`
	}](o, exitOK, "webhooks rotate "+id)[0]
	if len(rotated.Secrets) != 3 || !strings.HasPrefix(rotated.Secret, "whsec_") {
		t.Errorf("want 3 secrets, and a new one that starts with whsec_, got %+v", rotated)
	}
	r.Knows("none of them at all")
	o.expect(exitFailure, "", "answered 401", "webhooks ping "+id)
	o.expect(exitOK, "is disabled", "", "webhooks disable "+id+" --reason night")
	o.expect(exitOK, "night", "", "webhooks show "+id)
	o.expect(exitOK, "is enabled", "", "webhooks enable "+id)
	o.expect(exitOK, "was updated", "", "webhooks update "+id+" --match region=eu --batch 5 --transform data.total --oauth-client-id shop --oauth-token-url "+
		r.URL+"/s3cr3t --oauth-secret-file "+file)
	o.expect(exitOK, "was updated", "", "webhooks update "+id+" --oauth-scope read")
	if e := answers[client.WebhookEndpointList](o, exitOK, "webhooks ls")[0].Items[0]; e.Match["region"] != "eu" || e.BatchSize != 5 || e.Transform != "data.total" ||
		e.Oauth.ClientSecret != endpoints.Hidden || e.Oauth.TokenUrl != r.URL+"/…" {
		t.Errorf("after another update: %+v", e)
	}
	o.expect(exitUsage, "", "oauth.clientSecret is missing", "webhooks update "+id+" --oauth-token-url "+r.URL+"/elsewhere")
	o.expect(exitOK, "was updated", "", "webhooks update "+id+" --match= --batch 1 --transform= --oauth-token-url=")
	if e := answers[client.WebhookEndpointList](o, exitOK, "webhooks ls")[0].Items[0]; len(e.Match) > 0 || e.BatchSize > 1 || e.Transform != "" || e.Oauth != nil {
		t.Errorf("after their removal: %+v", e)
	}
	o.expect(exitOK, "was removed", "", "webhooks rm "+id)
	o.expect(3, "", "", "webhooks show "+id)

	r.Knows(clitest.SecretIn(t, o.expect(exitOK, "was created", "", "webhooks create --owner billing --url "+r.URL)))
	o.AwaitStatus(o.Write(meshtest.Event("billing"))[0].Row.ID, outbox.StatusDispatched)
	o.expect(exitUsage, "", "billing is handled by subscription hook_", "webhooks create --owner billing --url "+r.URL)
	o.expect(exitUsage, "", "--webhook-ssrf-allowed-hosts exempts a host", "webhooks create --name n --url "+strings.Replace(r.URL, "127.0.0.1", "localhost", 1))
}

func TestWebhookEventTypes(t *testing.T) {
	t.Parallel()
	o := operated(t)
	apply := func(schema, example string) string {
		return "webhooks types apply " + clitest.SettingsFile(t, "order.paid: {description: It was paid., schema: "+schema+", example: "+example+"}")
	}
	const schema = `{properties: {total: {$ref: "#/definitions/cents"}}, definitions: {cents: {type: integer}}}`
	o.expect(exitUsage, "", "does not match its schema", apply(schema, "{total: much}"))
	o.expect(exitUsage, "", "not a self-contained JSON Schema", apply(`{$ref: "file://`+clitest.SettingsFile(t, "{}")+`"}`, "{}"))
	o.expect(exitOK, "order.paid is stored", "", apply(schema, "{total: 490}"))
	o.expect(exitOK, "It was paid.", "", "webhooks types ls")
	o.expect(exitOK, `"#/channels/webhook/messages/order.paid/payload/definitions/cents"`, "", "webhooks types asyncapi")
	if guide := o.expect(exitOK, "# Receiving our webhooks", "", "webhooks guide"); !strings.Contains(guide, "### `order.paid`\n\nIt was paid.") {
		t.Errorf("the guide lacks the type: %s", guide)
	}
	o.expect(exitOK, "endpoints still receive its events", "", "webhooks types rm order.paid")
	o.expect(3, "", "no such event type", "webhooks types rm order.paid")
}

// Every setting of the contract has its flag, and thereby its variable and its line in the file; no secret is shown.
func TestWebhookSettings(t *testing.T) {
	t.Parallel()
	setVariable(t, "JETMESH_CONFIG", clitest.SettingsFile(t, "webhook-enabled: true", "webhook-endpoint: https://example.com/s3cr3t?token=s3cr3t", "webhook-secret: s3cr3t-by-default", "webhook-ssrf-allowed-hosts: [hooks.internal]"))
	setVariable(t, "JETMESH_WEBHOOK_METHOD", "PUT")
	all, out, errs := config(t, exitOK)
	if strings.Contains(out+errs, "s3cr3t") {
		t.Errorf("a secret is shown: %s%s", out, errs)
	}
	for name, want := range map[string]string{
		"webhook-enabled": "true", "webhook-consumer": "webhook", "webhook-endpoint": "https://example.com/…", "webhook-secret": settings.Masked, "webhook-method": "PUT",
		"webhook-content-type": "the event's, application/json", "webhook-signing-enabled": "true", "webhook-success-status-min": "200", "webhook-success-status-max": "299",
		"webhook-connect-timeout": "5s", "webhook-request-timeout": "15s", "webhook-ssrf-block-private-networks": "true", "webhook-ssrf-allowed-hosts": "[hooks.internal]",
		"webhook-ssrf-restrict-to-http-schemes": "true",
	} {
		if got, known := all[name]; !known || got.Value != want {
			t.Errorf("%s is %q, want %q", name, got.Value, want)
		}
	}
}
