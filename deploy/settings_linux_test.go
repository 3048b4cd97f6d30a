//go:build full

package deploy_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"jetmesh/internal/lab/testkit/tooltest"
)

// jetmesh ignores a variable that resembles no setting, so a wrong one in a manifest would go unnoticed.
func TestVariablesOfTheManifestsAreSettings(t *testing.T) {
	t.Parallel()
	files, err := filepath.Glob("kubernetes/*.yaml")
	if err != nil {
		t.Fatal(err)
	}
	var env []string
	for _, name := range append(files, "compose.yaml", "jetmesh.env", "jetmesh.service", "jetmesh-setup.service") {
		data, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		for _, variable := range regexp.MustCompile(`JETMESH_[A-Z_]+`).FindAllString(string(data), -1) {
			if variable != "JETMESH_VERSION" && variable != "JETMESH_CONFIG" { // the former is compose.yaml's own
				env = append(env, variable+"=1")
			}
		}
	}
	program, err := tooltest.Build("..", "./cmd/jetmesh", t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), program, "config")
	cmd.Env = env
	out, _ := cmd.CombinedOutput() // the values are wrong
	if !strings.Contains(string(out), "JETMESH_ADMIN_LISTEN") || strings.Contains(string(out), "no setting") || strings.Contains(string(out), "not a jetmesh setting") || strings.Contains(string(out), "no such setting") {
		t.Errorf("%s", out)
	}
}
