//go:build full

package cli

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	standard "github.com/standard-webhooks/standard-webhooks/libraries/go"

	"jetmesh/admin"
	"jetmesh/admin/client"
	"jetmesh/internal/lab/testkit/clitest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/webhook"
)

var reachesLoopback = webhook.ClientConfig{AllowedHosts: []string{"127.0.0.1"}}

func operatedWithHooks(t *testing.T) *operatedMesh {
	return operated(t, func(cfg *admin.Config) { cfg.Webhooks = reachesLoopback })
}

func (o *operatedMesh) createHook(flags string) (id, secret string) {
	o.t.Helper()
	out := o.expect(exitOK, "was created", "", "webhooks create --name acme "+flags)
	return strings.Fields(out)[1], clitest.SecretIn(o.t, out)
}

func TestOldSecretSignsAsBeforeUntilTheOverlapEnds(t *testing.T) {
	t.Parallel()
	o := operatedWithHooks(t)
	var verifier atomic.Pointer[standard.Webhook]
	partner := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if body, _ := io.ReadAll(r.Body); verifier.Load().Verify(body, r.Header) != nil {
			w.WriteHeader(http.StatusUnauthorized)
		}
	}))
	defer partner.Close()
	id, secret := o.createHook("--url " + partner.URL)
	library, err := standard.NewWebhook(secret)
	if err != nil {
		t.Fatal(err)
	}
	verifier.Store(library)

	o.expect(exitOK, "has a new secret", "v1 signatures", "webhooks rotate "+id+" --overlap 24h --secret-file "+clitest.SettingsFile(t, "a plain s3cr3t"))
	o.expect(exitOK, "answered 200", "", "webhooks ping "+id)
	o.expect(exitOK, "was updated", "", "webhooks update "+id+" --rate 100")
	o.expect(exitOK, "has a new secret", "", "webhooks rotate "+id)
	o.expect(exitOK, "answered 200", "", "webhooks ping "+id)
	if e, err := o.admin.Service.Endpoints.Get(t.Context(), id); err != nil || e.Settings.Scheme != "" {
		t.Errorf("the stored settings have the scheme %q, want none beside a plain secret: %v", e.Settings.Scheme, err)
	}

	o.expect(exitOK, "has a new secret", "", "webhooks rotate "+id+" --overlap 0s")
	o.expect(exitFailure, "", "answered 401", "webhooks ping "+id)
}

func TestLostAnswerLosesNoSecret(t *testing.T) {
	t.Parallel()
	o := operatedWithHooks(t)
	target, _ := url.Parse(o.url)
	proxy := httputil.NewSingleHostReverseProxy(target)
	lossy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		proxy.ServeHTTP(httptest.NewRecorder(), r)
		w.WriteHeader(http.StatusBadGateway)
	}))
	defer lossy.Close()
	r := clitest.NewHookReceiver(t)
	repeat := func(line string) (id string) {
		code, out, errs := runCommand(t, strings.Fields(line+" --admin-url "+lossy.URL)...)
		advice := regexp.MustCompile(`--secret-file FILE --idempotency-key [0-9a-f-]+`).FindString(errs)
		if code != 7 || advice == "" || strings.Contains(errs, "whsec_") {
			t.Fatalf("code %d, stdout %q, stderr %q", code, out, errs)
		}
		secret := clitest.SecretIn(t, "\n"+out)
		id = strings.Fields(o.expect(exitOK, "endpoint", "", line+" "+strings.Replace(advice, "FILE", clitest.SettingsFile(t, secret), 1)))[1]
		r.Knows(secret)
		o.expect(exitOK, "answered 200", "", "webhooks ping "+id)
		return id
	}
	repeat("webhooks rotate " + repeat("webhooks create --name acme --url "+r.URL))
	if list := answers[client.WebhookEndpointList](o, exitOK, "webhooks ls")[0].Items; len(list) != 1 || len(list[0].Secrets) != 2 {
		t.Errorf("a repeat took effect again: %+v", list)
	}
	if out := o.expect(exitUsage, "", "url cannot be used", "webhooks create --name n --url ftp://example.com"); out != "" {
		t.Errorf("a refusal printed %q", out)
	}
}

func TestBatchIsFoundByItsID(t *testing.T) {
	t.Parallel()
	o := operatedWithHooks(t)
	var refused, taken atomic.Value // ids of requests
	partner := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var items []any
		_ = json.NewDecoder(r.Body).Decode(&items)
		if len(items) > 1 {
			refused.Store(r.Header.Get("Webhook-Id"))
			w.WriteHeader(http.StatusRequestEntityTooLarge)
		} else {
			taken.Store(r.Header.Get("Webhook-Id"))
		}
	}))
	defer partner.Close()
	o.createHook("--batch 2 --url " + partner.URL)
	runner, err := endpoints.NewRunner(endpoints.RunnerConfig{Conn: o.NC, Mesh: mesh.Config{Logger: o.Log}, Client: reachesLoopback})
	if err != nil {
		t.Fatal(err)
	}
	o.Run("runner of endpoints", runner.Run)
	o.Relay(outbox.RelayConfig{})
	for refused.Load() == nil { // until two events meet in a batch
		for _, w := range o.Write(meshtest.Event("webhook"), meshtest.Event("webhook")) {
			o.await("200", "webhooks deliveries --status 200 --event "+w.Row.ID)
			o.await(`"batchId"`, "webhooks deliveries -o json --status 200 --event "+w.Row.ID)
		}
	}
	for batch, events := range map[string]int{refused.Load().(string): 2, taken.Load().(string): 1} {
		o.await(batch, "webhooks deliveries -o json --event "+batch)
		traced := o.expect(exitOK, "in "+batch, "", "trace -o json "+batch)
		if n := strings.Count(traced, "written: "); n != events {
			t.Errorf("%d events in the trace of %s, want %d: %s", n, batch, events, traced)
		}
	}
	o.expect(3, "", "", "trace batch_"+strings.Repeat("0", 32))
}

func TestSavingAnEndpointWarns(t *testing.T) {
	t.Parallel()
	o := operatedWithHooks(t)
	id, _ := o.createHook("--url http://127.0.0.1 --type order.* --header X-Key=s3cr3t --header X-Old=1 --rate 5 --match region=eu")
	for flags, want := range map[string]string{
		"--transform data.price/100":                  "line 1, column 11: / drops the remainder",
		"--transform data.price/100.0":                "",
		"--transform data.net*1.19/100":               "",
		"--transform double(data.a)/2":                "",
		"--transform= --remove-header X-Old --rate 0": "",
	} {
		if code, _, errs := runCommand(t, strings.Fields("webhooks update "+id+" "+flags)...); code != exitOK || !strings.Contains(errs, want) || (want == "") != (errs == "") {
			t.Errorf("%s: code %d, stderr %q", flags, code, errs)
		}
	}
	o.expect(exitOK, "", "", "webhooks update "+id+" --transform=") // whichever came last
	put := func(more string) string {
		body := `{"name":"acme","url":"http://127.0.0.1"` + more + `}`
		req, _ := http.NewRequestWithContext(t.Context(), http.MethodPut, o.url+"/api/v1/admin/outbox/webhook-endpoints/"+id, strings.NewReader(body))
		req.Header = http.Header{"Authorization": {"Bearer " + clitest.Variable(t, "JETMESH_TOKEN")}, "Content-Type": {"application/json"}}
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		var answer struct{ Warnings []string }
		if err := json.NewDecoder(resp.Body).Decode(&answer); err != nil || resp.StatusCode != http.StatusOK {
			t.Fatalf("want 200 with JSON, got %s, %v", resp.Status, err)
		}
		return strings.Join(answer.Warnings, "\n")
	}
	const all = `,"eventTypes":["order.*"],"headers":{"X-Key":"s3cr3t"},"method":"PUT"`
	if kept, emptied := put(all), put(`,"eventTypes":[],"headers":{},"method":"POST"`); kept+emptied != "" {
		t.Errorf("warnings about given fields: %q, %q", kept, emptied)
	}
	put(all)
	if got := put(""); !strings.Contains(got, "every type") || !strings.Contains(got, "X-Key") || !strings.Contains(got, "method") || strings.Contains(got, "s3cr3t") {
		t.Errorf("want warnings about the types, X-Key and the method, without the secret, got %q", got)
	}
}

func TestEndpointTakesTopics(t *testing.T) {
	t.Parallel()
	o := operatedWithHooks(t)
	id, _ := o.createHook("--url http://127.0.0.1 --topic order.placed")
	o.expect(exitOK, "", "", "webhooks update "+id+" --topic order.placed --topic order.paid")
	o.expect(exitOK, "", "", "webhooks update "+id+" --rate 5")
	if out := o.expect(exitOK, "order.placed, order.paid", "", "webhooks show "+id); !strings.Contains(out, "webhook-topics") {
		t.Errorf("got %s, want the consumer webhook-topics", out)
	}
	written, _ := o.createHook("--url http://127.0.0.1")
	const create = "webhooks create --name n --url http://127.0.0.1 --topic "
	for command, want := range map[string]string{
		"webhooks update " + written + " --topic order.paid": "create another endpoint",
		create + "order.*":                         "without *",
		create + "order.paid --owner billing":      "jetmesh topics subscribe billing",
		create + "order.paid --subscriber billing": "--subscriber webhook-topics",
	} {
		if code, _, errs := runCommand(t, strings.Fields(command)...); code == exitOK || !strings.Contains(errs, want) {
			t.Errorf("%s: got code %d, %q; want a refusal with %q", command, code, errs, want)
		}
	}
}
