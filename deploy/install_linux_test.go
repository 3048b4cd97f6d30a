//go:build full

package deploy_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// The package is installed, used and removed on a copy of this machine's files that ends with the test: an overlay, which
// only the test's processes see.
func TestDebInstallsUnitsUserAndSettings(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("apt-get"); err != nil || os.Getuid() != 0 {
		t.Skip("needs root on Debian or Ubuntu")
	}
	script, err := filepath.Abs("testdata/install.sh")
	if err != nil {
		t.Fatal(err)
	}
	out := command(t, "unshare", "--mount", "--kill-child", "sh", script, t.TempDir(), artifact(t, ".deb"))
	for _, want := range []string{
		"user jetmesh",
		"600 root /etc/jetmesh/jetmesh.env",
		"/etc/jetmesh/jetmesh.yaml:4", // where jetmesh config found the roles
		"LimitNOFILE=65536",
		"active, setup works: [start jetmesh-setup.service,try-restart jetmesh.service]",
		"active, setup fails: [start jetmesh-setup.service]",
		"jetmesh was not restarted",
		"inactive, setup works: []",
		"after remove: jetmesh.env jetmesh.yaml",
		"after purge: none",
	} {
		if !strings.Contains(out, want) {
			t.Errorf("%q is missing in:\n%s", want, out)
		}
	}
	if strings.Contains(out, "verify: jetmesh") { // systemd-analyze is silent about units that are well
		t.Error(out)
	}
}
