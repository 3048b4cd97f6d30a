//go:build full

package cli

import (
	"encoding/json"
	"strings"
	"testing"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
)

func TestNobodyThereIsSaidTheSameWayEverywhere(t *testing.T) {
	t.Parallel()
	url := nobody(t)
	setVariable(t, "JETMESH_ADMIN_URL", url)
	setVariable(t, "JETMESH_ADMIN_TIMEOUT", "1s") // of the repetitions
	for _, line := range []string{"events ls", "events skip 1 2 3", "dead replay --consumer a --yes", "trace 1"} {
		code, out, errs := runCommand(t, strings.Fields(line)...)
		if code != operate.ExitUnreachable || out != "" || !strings.Contains(errs, url) {
			t.Errorf("%s: code %d, stdout %q, stderr %q", line, code, out, errs)
		}
		if may := strings.Contains(errs, "the action may have been applied") || strings.Contains(errs, "may have been started"); may != !strings.Contains(line, "ls") && !strings.Contains(line, "trace") {
			t.Errorf("%s: got %s; want a warning that it may have been applied for actions only", line, errs)
		}
	}
	code, out, errs := runCommand(t, "events", "summary", "-o", "json")
	var p client.Problem
	if err := json.Unmarshal([]byte(errs), &p); err != nil || code != operate.ExitUnreachable || out != "" || p.Code != "unavailable" && p.Code != "timeout" {
		t.Errorf("code %d, stdout %q, stderr %q, %v", code, out, errs, err)
	}
}
