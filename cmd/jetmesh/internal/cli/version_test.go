package cli

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"jetmesh/internal/obs/version"
	"jetmesh/outbox"
)

func TestVersionTellsWhatRuns(t *testing.T) {
	t.Parallel()
	setVariable(t, "JETMESH_VERSION", "v0.0.1") // images set such a variable; it is no setting
	for _, asked := range []string{"version", "--version"} {
		code, out, errs := runCommand(t, asked)
		if code != exitOK || out != version.Read().String()+"\n" || errs != "" {
			t.Errorf("jetmesh %s: code %d, %s%s", asked, code, out, errs)
		}
	}
	_, out, _ := runCommand(t, "version", "-o", "json")
	var program version.Info
	if err := json.Unmarshal([]byte(out), &program); err != nil || program != version.Read() {
		t.Errorf("want this program's version in JSON, got %v: %s", err, out)
	}
	sql, err := outbox.DefaultSchema.MigrationSQL(program.Schema - 1)
	if err != nil || !strings.Contains(sql, fmt.Sprintf("\n-- %04d ", program.Schema)) || strings.Count(sql, "\n-- 00") != 1 {
		t.Errorf("%d is not the newest migration: %v", program.Schema, err)
	}
}

func TestLogBeginsWithTheVersion(t *testing.T) {
	t.Parallel()
	away := strings.TrimPrefix(nobody(t), "http://")
	_, _, errs := runCommand(t, "serve", "--database-url", "postgres://"+away+"/db", "--nats-url", "nats://"+away)
	first, _, _ := strings.Cut(errs, "\n")
	var line struct {
		version.Info
		Message string
	}
	if err := json.Unmarshal([]byte(first), &line); err != nil || line.Info != version.Read() || line.Message != "jetmesh starts" {
		t.Errorf("%v: the log begins with %s", err, first)
	}
}
