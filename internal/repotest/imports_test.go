package repotest

import (
	"os/exec"
	"slices"
	"strings"
	"testing"

	"jetmesh/internal/obs/version"
)

// allowed lists, for each package of the product, the packages of this module it may import. The
// order is the architecture: imports point downwards only.
var allowed = map[string][]string{
	"mesh":    {"internal/jsonx/jsonfields", "internal/jsonx/jsonscan", "internal/jsx/natsrights", "internal/obs/errorgroup", "internal/obs/version", "internal/jsx/streamread"},
	"outbox":  {"mesh", "internal/obs/errorgroup", "internal/pg/pgrights", "internal/obs/version", "internal/pg/lazytx", "internal/jsx/streamread", "internal/pg/readcommitted", "internal/engine/hookqueue", "internal/engine/upkeep"},
	"saga":    {"mesh", "outbox", "internal/pg/lazytx", "internal/jsx/streamread", "internal/pg/readcommitted"},
	"webhook": {"mesh", "outbox", "internal/jsx/streamread", "internal/engine/hookqueue"},
	"admin":   {"docs", "mesh", "outbox", "saga", "webhook", "internal/pg/pgrights", "internal/pg/readcommitted", "internal/obs/version", "internal/jsx/streamread", "internal/consoleurl", "internal/doctor", "internal/engine/overdue", "internal/engine/hookqueue", "internal/engine/upkeep"},
}

// shared lists packages that every package of the product may import.
var shared = []string{"internal/engine/expiry", "internal/jsx/hookstream", "internal/input", "internal/jsx/kv", "internal/obs/logging", "internal/jsx/natsconn", "internal/retry", "internal/jsx/roster", "internal/engine/sibling", "internal/obs/spans", "internal/engine/taptypes"}

// foreign lists modules that a package must not know.
var foreign = map[string][]string{
	"mesh":   {"github.com/jackc/", "github.com/gofiber/", "github.com/nats-io/nats-server/"},
	"outbox": {"github.com/gofiber/", "github.com/nats-io/nats-server/"},
}

// testKits are for users' tests. They may import anything in internal, and with it the NATS server; only tests may import them.
var testKits = []string{"outbox/outboxtest", "saga/sagatest"}

func TestImportsPointDownwardsOnly(t *testing.T) {
	out, err := exec.Command("go", "list", "-f", `{{.ImportPath}}{{range .Imports}} {{.}}{{end}}`, version.Module+"/...").Output()
	if err != nil {
		t.Fatal(err)
	}
	seen := 0
	for line := range strings.Lines(string(out)) {
		fields := strings.Fields(line)
		pkg, imports := strings.TrimPrefix(fields[0], version.Module+"/"), fields[1:]
		top, _, _ := strings.Cut(pkg, "/")
		below, product := allowed[top]
		below = slices.Concat(below, shared)
		if product {
			seen++
		}
		for _, imported := range imports {
			own, isOwn := strings.CutPrefix(imported, version.Module+"/")
			ownTop, _, _ := strings.Cut(own, "/")
			switch {
			case slices.Contains(testKits, pkg) && isOwn && ownTop == "internal":
			case slices.Contains(testKits, own) && !slices.Contains(testKits, pkg):
				t.Errorf("%s imports %s, which is for tests", pkg, own)
			case product && isOwn && ownTop != top && !slices.Contains(below, ownTop) && !slices.Contains(below, own):
				t.Errorf("%s imports %s", pkg, own)
			case top == "examples" && isOwn && ownTop == "internal":
				t.Errorf("%s imports %s: examples use public packages only", pkg, own)
			case isOwn && ownTop == "cmd" && top != "cmd":
				t.Errorf("%s imports %s", pkg, own)
			}
			for _, prefix := range foreign[top] {
				if strings.HasPrefix(imported, prefix) {
					t.Errorf("%s imports %s", pkg, imported)
				}
			}
		}
	}
	if seen < 2 {
		t.Fatalf("only %d packages of the product were found", seen)
	}
}

// Only the command exports spans. A service brings the SDK and the exporter that it wants.
func TestLibrariesLinkNoExporter(t *testing.T) {
	args := []string{"list", "-deps"}
	for name := range allowed {
		args = append(args, version.Module+"/"+name+"/...")
	}
	out, err := exec.Command("go", args...).Output()
	if err != nil || !strings.Contains(string(out), "go.opentelemetry.io/otel/trace\n") {
		t.Fatalf("%v: %s", err, out)
	}
	for _, heavy := range []string{"go.opentelemetry.io/otel/exporters", "go.opentelemetry.io/otel/sdk", "google.golang.org/grpc"} {
		if strings.Contains(string(out), heavy) {
			t.Errorf("a library depends on %s", heavy)
		}
	}
}
