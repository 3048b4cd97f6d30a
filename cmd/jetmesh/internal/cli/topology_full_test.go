//go:build full

package cli

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
)

func TestTopologyApplyCreatesOnceAndNamesWhatDiffers(t *testing.T) {
	t.Parallel()
	roles := meshtest.StartRoles(t)
	apply := func(role mesh.Role, flags ...string) (lines []string, errors string, code int) {
		var stdout, stderr output
		code = runHere(t.Context(), t, append([]string{"topology", "apply", "--nats-url", roles.URL(role), "--log-level", "error"}, flags...), &stdout, &stderr)
		return strings.Split(strings.TrimSpace(stdout.String()), "\n"), stderr.String(), code
	}
	all := func(state string) []string {
		lines := []string{"MESH_EVENTS", "MESH_DEAD", "MESH_OUTCOMES", "KV_mesh-failures", "KV_mesh-floors", "MESH_COMMANDS", "KV_mesh-commands", "KV_mesh-admin", "MESH_AUDIT", "KV_mesh-rules", "MESH_NOTIFICATIONS", "KV_mesh-webhooks", "MESH_WEBHOOK_ATTEMPTS", "MESH_HOOKS", "MESH_WEBHOOK_FAILURES"}
		for i := range lines {
			lines[i] = state + " " + lines[i]
		}
		return lines
	}
	lines, errors, code := apply(mesh.RoleHandler)
	if code != exitFailure || !strings.Contains(lines[0], "NATS user handler may not publish to $JS.API.STREAM.CREATE.MESH_EVENTS") ||
		!strings.Contains(errors, "13 of 13 streams") || !strings.Contains(errors, "needs the admin user") || strings.Contains(errors, "MESH_EVENTS") {
		t.Errorf("as handler: exit code %d, %s%s", code, lines, errors)
	}
	lines, errors, code = apply(mesh.RoleAdmin, "--audit-retention", "48h", "--max-command-bytes", "2097152")
	if code != exitOK || !slices.Equal(lines, all("created ")) {
		t.Fatalf("want exit code 0 and every stream created, got exit code %d, %q, %s", code, lines, errors)
	}
	lines, errors, code = apply(mesh.RoleAdmin)
	if code != exitOK || !slices.Equal(lines, all("exists  ")) {
		t.Fatalf("again: exit code %d, %q, %s", code, lines, errors)
	}
	for _, step := range [][2]string{
		{"--webhook-queue-depth=50", "differs  MESH_HOOKS"}, {"--webhook-queue-depth=50 --change", "changed  MESH_HOOKS"}, {"--webhook-queue-depth=50", "exists   MESH_HOOKS"},
	} {
		lines, errors, _ = apply(mesh.RoleAdmin, strings.Fields(step[0])...)
		if !strings.Contains(strings.Join(lines, "\n")+errors, step[1]) {
			t.Errorf("%s: got %q, %s; want %q", step[0], lines, errors, step[1])
		}
	}
	lines, _, code = apply(mesh.RoleAdmin, "--audit-retention", "24h")
	if code != exitFailure || !strings.HasPrefix(lines[8], "differs  MESH_AUDIT: max_age is 48h") {
		t.Errorf("with another retention: exit code %d, %q", code, lines)
	}
	lines, errors, code = apply(mesh.RoleAdmin, "--max-bytes", "1048576", "--max-command-bytes", "1048576")
	if code != exitFailure || lines[6] != "differs  KV_mesh-commands: max_bytes is 2097152, want 1048576" || lines[0] != "differs  MESH_EVENTS: max_bytes is 4294967296, want 1048576" || lines[4] != "exists   KV_mesh-floors" || !strings.Contains(errors, " of 15 streams") || strings.Contains(errors, "max_bytes") {
		t.Errorf("with another size: exit code %d, %q, %s", code, lines, errors)
	}

	// A stored checkpoint bucket may have no size limit.
	js, err := jetstream.New(roles.Connect(mesh.RoleAdmin))
	if err != nil {
		t.Fatal(err)
	}
	floors, err := js.Stream(t.Context(), "KV_mesh-floors")
	if err != nil {
		t.Fatal(err)
	}
	cfg := floors.CachedInfo().Config
	if cfg.MaxBytes != 128<<20 {
		t.Errorf("checkpoints may take %d bytes", cfg.MaxBytes)
	}
	cfg.MaxBytes = -1
	if _, err := js.UpdateStream(t.Context(), cfg); err != nil {
		t.Fatal(err)
	}
	lines, errors, code = apply(mesh.RoleAdmin)
	if code != exitOK || lines[4] != "exists   KV_mesh-floors: has no size limit, and none was set; 134217728 bytes are enough" {
		t.Errorf("with checkpoints without a size: exit code %d, %q, %s", code, lines, errors)
	}
}

// A relay that may not create the streams says who can, and never shows its password.
func TestServeWithoutStreamsSaysWhoMakesThem(t *testing.T) {
	t.Parallel()
	roles := meshtest.StartRoles(t)
	pool := pgtest.Pool(t, meshtest.Migrate)
	var stdout, stderr output
	url := roles.URL(mesh.RoleRelay)
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	code := make(chan int, 1)
	go func() {
		code <- runHere(ctx, t, []string{"serve", "--nats-url", url, "--database-url", pool.Config().ConnString(), "--log-level", "trace"}, &stdout, &stderr)
	}()
	meshtest.Await(t, "the advice to run topology apply", func() bool {
		said := stderr.String()
		return strings.Contains(said, "13 streams do not exist, and this user may not create them") && strings.Contains(said, "run `jetmesh topology apply` as the admin user")
	})
	stop()
	if got := <-code; got != exitOK {
		t.Errorf("got exit code %d, want serve to wait for the streams", got)
	}
	said := stdout.String() + stderr.String()
	password := url[strings.Index(url, "relay:")+len("relay:") : strings.Index(url, "@")]
	if len(password) < 20 || strings.Contains(said, password) {
		t.Errorf("the password is shown: %s", said)
	}
}

func TestWrongPasswordIsSaidSo(t *testing.T) {
	t.Parallel()
	roles := meshtest.StartRoles(t)
	var stdout, stderr output
	url := strings.Replace(roles.URL(mesh.RoleAdmin), "admin:", "admin:wrong", 1)
	code := runHere(t.Context(), t, []string{"topology", "apply", "--nats-url", url}, &stdout, &stderr)
	if code != exitFailure || !strings.Contains(stderr.String(), "does not accept the user, its password") || strings.Contains(stderr.String(), "wrong") {
		t.Errorf("want exit code 1 for a refused login, without the password, got exit code %d: %s", code, stderr.String())
	}
}
