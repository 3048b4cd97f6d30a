//go:build full

package repotest

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"

	"jetmesh/internal/lab/testkit/promtest"
)

func promtool(t *testing.T, args ...string) {
	t.Helper()
	if out, err := exec.Command(promtest.Program(t, "../../..", "promtool"), args...).CombinedOutput(); err != nil {
		t.Errorf("promtool %s: %v\n%s", strings.Join(args, " "), err, out)
	}
}

// Each alert fires beyond its threshold, not at it, and goes away: see alerts_test.yaml.
func TestAlertRulesFireAndResolve(t *testing.T) {
	t.Parallel()
	promtool(t, "check", "rules", alertRules)
	promtool(t, "test", "rules", "../../../deploy/prometheus/alerts_test.yaml")
	tests := string(readFile(t, "../../../deploy/prometheus/alerts_test.yaml"))
	for _, a := range readAlerts(t).Groups[0].Rules {
		if !strings.Contains(tests, `alertname="`+a.Name+`"`) {
			t.Errorf("alerts_test.yaml does not fire %s", a.Name)
		}
	}
}

// checkQueries has promtool parse queries, as rules that record them.
func checkQueries(t *testing.T, queries []string) {
	t.Helper()
	type record struct{ Record, Expr string }
	var rules []record
	for i, q := range queries {
		rules = append(rules, record{fmt.Sprintf("query:%d", i), q})
	}
	text, err := yaml.Marshal(map[string]any{"groups": []any{map[string]any{"name": "queries", "rules": rules}}})
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), "queries.yaml")
	if err := os.WriteFile(path, text, 0o600); err != nil {
		t.Fatal(err)
	}
	promtool(t, "check", "rules", path)
}
