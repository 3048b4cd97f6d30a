package repotest

import (
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"jetmesh/internal/lab/testkit/leaktest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/obs/version"
)

func TestMain(m *testing.M) { os.Exit(leaktest.Watch(func() int { return pgtest.Run(m) })) }

// Without the watch, a hanging test holds the whole check until the timeout of go test.
func TestPackagesWithServersWatchForHangs(t *testing.T) {
	out, err := exec.Command("go", "list", "-tags", "full", "-f", `{{.ImportPath}}{{range .TestImports}} {{.}}{{end}}{{range .XTestImports}} {{.}}{{end}}`, version.Module+"/...").Output()
	if err != nil {
		t.Fatal(err)
	}
	watched := 0
	for line := range strings.Lines(strings.ReplaceAll(string(out), version.Module+"/internal/lab/testkit/", "")) {
		fields := strings.Fields(line)
		has := func(name string) bool { return slices.Contains(fields[1:], name) }
		if has("leaktest") || callsWatchingMain(fields[0]) {
			watched++
		} else if slices.ContainsFunc([]string{"meshtest", "natstest", "pgtest"}, has) {
			t.Errorf("%s: run its tests by leaktest.Run or leaktest.Watch in TestMain", fields[0])
		}
	}
	if watched == 0 {
		t.Error("no package with tests was found")
	}
}

// callsWatchingMain reports whether a package leaves its TestMain to one of the kits that call leaktest.
func callsWatchingMain(importPath string) bool {
	source, _ := os.ReadFile("../../.." + strings.TrimPrefix(importPath, version.Module) + "/main_test.go") // most packages have none
	return strings.Contains(string(source), "fixture.Main(m") || strings.Contains(string(source), "clitest.Main(m")
}
