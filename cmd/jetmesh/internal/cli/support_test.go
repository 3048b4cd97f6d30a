package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"jetmesh/internal/diagnose/doctor"
	"jetmesh/internal/lab/testkit/clitest"
)

func TestSupportWorksWhenNothingElseDoes(t *testing.T) {
	t.Parallel()
	address := strings.TrimPrefix(nobody(t), "http://")
	path := filepath.Join(t.TempDir(), "support.json")
	args := []string{"support", "--timeout", "100ms", "--file", path, "--config", clitest.SettingsFile(t, "```"), "--admin-url", "http://" + address,
		"--database-url", "postgres://ann:hush-pg@" + address + "/db", "--nats-url", "nats://hush-nats@" + address}
	code, _, errs := runCommand(t, args...)
	data, err := os.ReadFile(path)
	if code != exitOK || err != nil || !strings.Contains(errs, "Markdown") || strings.Contains(string(data)+errs, "hush") {
		t.Fatalf("want exit code 0, the settings file's error and no secret, got exit code %d, %v: %s%s", code, err, errs, data)
	}
	if f := documents[supportFile](t, string(data))[0]; len(f.NotCollected) != 5 || f.Doctor.Errors < 2 {
		t.Errorf("want 5 parts not collected and at least 2 errors from doctor, got %q, %+v", f.NotCollected, f.Doctor)
	}
	if code, _, errs := runCommand(t, args...); code != exitUsage || !strings.Contains(errs, "exists") {
		t.Errorf("a file is overwritten: code %d: %s", code, errs)
	}
}

// supportFile lists every field of the file, because documents refuses unknown ones.
type supportFile struct {
	CreatedAt, Version, Platform       string
	NotCollected                       []string
	Doctor                             doctor.Report
	LastErrors, Log, Settings, Metrics any
}
