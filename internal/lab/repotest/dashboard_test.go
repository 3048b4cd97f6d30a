//go:build full

package repotest

import (
	"encoding/json"
	"strings"
	"testing"
)

// A panel of the dashboard, with its queries.
type panel struct {
	Type    string
	Title   string
	GridPos struct{ X, Y, W, H int }
	Targets []struct{ Expr string }
}

func readDashboard(t *testing.T) []panel {
	t.Helper()
	var d struct{ Panels []panel }
	if err := json.Unmarshal(readFile(t, "../../../deploy/grafana/jetmesh.json"), &d); err != nil {
		t.Fatal(err)
	}
	return d.Panels
}

// query is what Grafana asks Prometheus when no namespace is chosen.
func query(expr string) string {
	return strings.NewReplacer("$__rate_interval", "1m", "$namespace", ".*").Replace(expr)
}

func TestDashboardAsksForMetricsThatExist(t *testing.T) {
	t.Parallel()
	exist := append(metrics(t), "ALERTS")
	var queries []string
	var taken [24][200]string
	for _, p := range readDashboard(t) {
		for x := p.GridPos.X; x < p.GridPos.X+p.GridPos.W; x++ {
			for y := p.GridPos.Y; y < p.GridPos.Y+p.GridPos.H; y++ {
				if taken[x][y] != "" {
					t.Fatalf("%q lies over %q", p.Title, taken[x][y])
				}
				taken[x][y] = p.Title
			}
		}
		if p.Type != "row" && len(p.Targets) == 0 {
			t.Errorf("%q asks nothing", p.Title)
		}
		for _, target := range p.Targets {
			queries = append(queries, query(target.Expr))
			checkMetrics(t, exist, p.Title, target.Expr)
		}
	}
	checkQueries(t, queries)
}
