//go:build full

package cli

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"jetmesh/admin"
	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/clitest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

//test:slow
func TestSupportFileHasEveryPartAndNoSecret(t *testing.T) {
	t.Parallel()
	server, nc := natstest.Start(t)
	registry := prometheus.NewRegistry()
	o := operatedOn(t, meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), nc), func(c *admin.Config) { c.Gatherer = registry })
	o.Relay(outbox.RelayConfig{})
	m, _ := o.Handle(mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error {
		return mesh.Permanent(errors.New("no mailbox ann@example.com, logged in with hush-smtp"))
	}))
	registry.MustRegister(engine.Of(m).Collector())
	id := o.writeFailed(1)[0]
	setVariable(t, "JETMESH_DATABASE_URL", o.Pool.Config().ConnString())
	setVariable(t, "JETMESH_NATS_URL", strings.Replace(server.URL(), "://", "://ann:hush-nats@", 1))
	setVariable(t, "JETMESH_CONFIG", clitest.SettingsFile(t, "smtp-password: hush-smtp", "max-lag: 4711"))
	setVariable(t, "JETMESH_SMTP_PASSWORD_FILE", clitest.SettingsFile(t, `hush"file`))
	setVariable(t, "JETMESH_ADMIN_OIDC_CLIENT_SECRET", "hush-oidc")
	setVariable(t, "JETMESH_ADMIN_OIDC_CLIENT_SECRET_FILE", clitest.SettingsFile(t, "hush-client"))
	setVariable(t, "JETMESH_CONSOLE_RUNBOOK_URL", "https://wiki.example.com/?api_key=hush-d&sig=hush-e")
	log := clitest.SettingsFile(t, `{"level":"info","message":"hush, all is well"}`,
		`{"level":"error","event_id":"e-42","error":"no mailbox ann@example.com"}`, `WRN failed error="no mailbox ann@example.com" command_id=c-42`,
		`{"level":"warn","error":"Post \"https://chat.example.com/services/hush?k=hush\": EOF, hush\"file, {\"secret\":\"a hush\"}","password":"a hush"}`,
		`WRN password = hush, Password:hush redis://:hush,hush@hush@h eyJhush.hush.hush mesh_abc_hush`+strings.Repeat("x", 30),
		`{"level":"warn","message":"slow disk","token":"hush-a","error":"hush-nats hush-oidc hush-client amqp://u:hush-b@h password=hush-c Bearer hush-token"}`)
	path := filepath.Join(t.TempDir(), "support.json")
	o.expect(exitOK, "Wrote "+path, "", "support --timeout 1m", "--file", path, "--log", log)
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{`"notCollected": []`, "postgres.version", "nats.server", `"4711"`, "jetmesh_build_info", id, `"event"`, "dead letter of mail", "no mailbox", "slow disk", "e-42", "chat.example.com"} {
		if !strings.Contains(string(data), want) {
			t.Errorf("the file lacks %s: %.600s", want, data)
		}
	}
	for _, secret := range []string{"hush", "ann@example.com", clitest.Variable(t, "JETMESH_TOKEN")} {
		if strings.Contains(string(data), secret) {
			t.Errorf("the file shows %s", secret)
		}
	}
	if out := o.expect(exitOK, "ann@example.com", "", "support --timeout 1m --full-errors --file -"); strings.Contains(out, "hush") {
		t.Error("--full-errors shows a password")
	}
}
