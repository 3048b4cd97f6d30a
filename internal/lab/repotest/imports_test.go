package repotest

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"jetmesh/internal/obs/version"
)

// libraries are the folders that services import.
var libraries = []string{"mesh", "outbox", "saga", "webhook", "admin"}

// foundations are the folders that the libraries are built on. They may import only mesh of those.
var foundations = []string{"internal/engine", "internal/message", "internal/pg", "internal/natsx", "internal/jsonx", "internal/obs", "internal/text"}

// userKits are for users' tests. Only tests and other kits may import them.
var userKits = []string{"mesh/contracttest", "outbox/outboxtest", "saga/sagatest"}

// banned lists imports that the order of packages would allow. Both sides are folders with everything below them.
var banned = []struct{ from, imports []string }{
	{[]string{"mesh", "internal/engine", "internal/natsx"}, []string{"github.com/jackc", "internal/pg", "github.com/gofiber", "github.com/nats-io/nats-server"}},
	{[]string{"outbox", "internal/outbox", "internal/roles"}, []string{"github.com/gofiber", "github.com/nats-io/nats-server"}},
	{[]string{"webhook", "internal/webhooks"}, []string{"saga"}},
	{[]string{"cmd"}, []string{"internal/lab"}},
	{[]string{"examples"}, []string{"internal", "cmd"}},
}

// importsByPackage lists the module's packages with their imports. Paths within the module are relative to its root.
func importsByPackage(t *testing.T) map[string][]string {
	t.Helper()
	out, err := exec.Command("go", "list", "-tags", "full", "-f", `{{.ImportPath}}{{range .Imports}} {{.}}{{end}}`, version.Module+"/...").Output()
	if err != nil {
		t.Fatal(err)
	}
	imports := map[string][]string{}
	for line := range strings.Lines(string(out)) {
		paths := strings.Fields(line)
		for i, path := range paths {
			paths[i] = strings.TrimPrefix(path, version.Module+"/")
			if path == version.Module {
				paths[i] = "."
			}
		}
		imports[paths[0]] = paths[1:]
	}
	return imports
}

// within reports whether a path is one of the folders or lies below one.
func within(path string, folders ...string) bool {
	return slices.ContainsFunc(folders, func(folder string) bool { return strings.HasPrefix(path+"/", folder+"/") })
}

func TestImportsPointOneWay(t *testing.T) {
	imports := importsByPackage(t)
	for _, pkg := range packages {
		if _, exists := imports[pkg]; !exists {
			t.Errorf("%s has a row in packages, but does not exist", pkg)
		}
	}
	for pkg, paths := range imports {
		row := slices.Index(packages, pkg)
		if row < 0 && !within(pkg, "examples") {
			t.Errorf("%s has no row in packages", pkg)
		}
		for _, path := range paths {
			if row >= 0 && slices.Index(packages, path) > row {
				t.Errorf("%s imports %s, which is below it in packages", pkg, path)
			}
			if slices.Contains(userKits, path) && !slices.Contains(userKits, pkg) {
				t.Errorf("%s imports %s, which is for tests", pkg, path)
			}
			if within(pkg, foundations...) && within(path, libraries...) && path != "mesh" {
				t.Errorf("%s imports %s, which is built on it", pkg, path)
			}
			if within(path, "examples") && !within(pkg, "examples", "cmd", "internal/lab") {
				t.Errorf("%s imports the example %s", pkg, path)
			}
			for _, rule := range banned {
				if within(pkg, rule.from...) && within(path, rule.imports...) {
					t.Errorf("%s imports %s; nothing in %v may import %v", pkg, path, rule.from, rule.imports)
				}
			}
		}
	}
}

func TestEachPackageHasAComment(t *testing.T) {
	for _, pkg := range packages {
		files, err := filepath.Glob(filepath.Join("../../..", pkg, "*.go"))
		if err != nil {
			t.Fatal(err)
		}
		files = slices.DeleteFunc(files, func(name string) bool { return strings.HasSuffix(name, "_test.go") })
		if _, err := os.Stat(filepath.Join("../../..", pkg, "doc.go")); err != nil && len(files) > 0 {
			t.Errorf("%s has no doc.go", pkg)
		}
	}
}

// Only the command exports spans. A service brings the SDK and the exporter that it wants.
func TestLibrariesLinkNoExporter(t *testing.T) {
	args := []string{"list", "-deps"}
	for _, name := range libraries {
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

func TestMeshOnlyDeclares(t *testing.T) {
	for _, pkg := range dependencies(t, "mesh") {
		if within(pkg, "internal/engine") {
			t.Errorf("mesh depends on %s", pkg)
		}
	}
	alias := regexp.MustCompile(`(?m)^type \w+(\[.*\])? = .*`)
	walk(t, ".go", func(path, text string) {
		if found := alias.FindString(text); found != "" && filepath.Base(filepath.Dir(path)) == "mesh" && !strings.HasSuffix(path, "_test.go") {
			t.Errorf("%s has an alias, whose fields go doc does not show: %s", path, found)
		}
	})
}

func TestCommandLinksNoLaboratory(t *testing.T) {
	for _, pkg := range dependencies(t, "cmd/jetmesh") {
		if within(pkg, "internal/lab") {
			t.Errorf("jetmesh depends on %s", pkg)
		}
	}
}

// dependencies lists a package and all that it imports, directly or not, relative to the module's root.
func dependencies(t *testing.T, pkg string) []string {
	t.Helper()
	out, err := exec.Command("go", "list", "-deps", version.Module+"/"+pkg).Output()
	all := strings.Fields(strings.ReplaceAll(string(out), version.Module+"/", ""))
	if err != nil || !slices.Contains(all, pkg) {
		t.Fatalf("%v: %s", err, out)
	}
	return all
}
