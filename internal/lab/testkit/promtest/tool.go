package promtest

import (
	"os/exec"
	"path/filepath"
	"testing"

	"jetmesh/internal/lab/testkit/tooltest"
)

// Program returns the path of prometheus or promtool, from PATH or from where scripts/prometheus.sh unpacks them. root
// is the module's folder.
func Program(tb testing.TB, root, name string) string {
	tb.Helper()
	tooltest.Install(tb, "prometheus.sh")
	if path, err := exec.LookPath(name); err == nil {
		return path
	}
	path, err := filepath.Abs(filepath.Join(root, ".cache/prometheus/usr/bin", name))
	if err == nil {
		_, err = exec.LookPath(path)
	}
	if err != nil {
		tooltest.Missing(tb, name, err)
	}
	return path
}
