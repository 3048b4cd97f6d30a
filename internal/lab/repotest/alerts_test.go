package repotest

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"
)

const alertRules = "../../../deploy/prometheus/alerts.yaml"

// An alert is a rule as Prometheus reads it.
type alert struct {
	Name        string            `yaml:"alert"`
	Expr        string            `yaml:"expr"`
	For         string            `yaml:"for,omitempty"`
	Labels      map[string]string `yaml:"labels"`
	Annotations map[string]string `yaml:"annotations"`
}

type alertGroup struct {
	Name     string  `yaml:"name"`
	Interval string  `yaml:"interval,omitempty"`
	Rules    []alert `yaml:"rules"`
}

type alertFile struct {
	Groups []alertGroup `yaml:"groups"`
}

func readAlerts(t *testing.T) alertFile {
	t.Helper()
	var f alertFile
	if err := yaml.Unmarshal(readFile(t, alertRules), &f); err != nil {
		t.Fatal(err)
	}
	if len(f.Groups) != 1 || len(f.Groups[0].Rules) == 0 {
		t.Fatalf("%s has not one group of rules", alertRules)
	}
	return f
}

func readFile(t *testing.T, path string) []byte {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return data
}

// The page lists each alert, with its severity and the section to which it leads.
func TestAlertsLeadToTheRunbook(t *testing.T) {
	t.Parallel()
	page := string(readFile(t, "../../../docs/operating/runbook.md"))
	headings := regexp.MustCompile(`(?m)^#+ (.*)$`).FindAllStringSubmatch(page, -1)
	var anchors []string
	for _, h := range headings {
		anchors = append(anchors, anchor(h[1]))
	}
	exist := metrics(t)
	var names []string
	for _, a := range readAlerts(t).Groups[0].Rules {
		names = append(names, a.Name)
		section, ok := strings.CutPrefix(a.Annotations["runbook_url"], "docs/operating/runbook.md#")
		if !ok || !slices.Contains(anchors, section) {
			t.Errorf("%s leads to %q, which is no section of the page", a.Name, a.Annotations["runbook_url"])
		}
		if a.Annotations["summary"] == "" || a.Labels["severity"] != "critical" && a.Labels["severity"] != "warning" {
			t.Errorf("%s lacks its summary or severity", a.Name)
		}
		row := regexp.MustCompile("(?m)^\\| `" + a.Name + "` \\| " + a.Labels["severity"] + ` \|.*\(#` + section + `\) \|$`)
		if !row.MatchString(page) {
			t.Errorf("the page does not list %s as %s with the section %s", a.Name, a.Labels["severity"], section)
		}
		checkMetrics(t, exist, a.Name, a.Expr)
	}
	for _, row := range regexp.MustCompile("(?m)^\\| `(Jetmesh[A-Za-z]+)`").FindAllStringSubmatch(page, -1) {
		if !slices.Contains(names, row[1]) {
			t.Errorf("the page lists %s, which does not exist", row[1])
		}
	}
}

// anchor is the id that a heading gets where Markdown is shown.
func anchor(heading string) string {
	heading = regexp.MustCompile(`[^a-z0-9 _-]`).ReplaceAllString(strings.ToLower(heading), "")
	return strings.ReplaceAll(heading, " ", "-")
}

// checkMetrics reports what a query names and nobody exports.
func checkMetrics(t *testing.T, exist []string, where, query string) {
	t.Helper()
	named := regexp.MustCompile(`\b(jetmesh_[a-z_]+|ALERTS)\b`).FindAllString(query, -1)
	if len(named) == 0 {
		t.Errorf("%s names no metric: %s", where, query)
	}
	for _, name := range named {
		whole := regexp.MustCompile(`_(bucket|sum|count)$`).ReplaceAllString(name, "")
		if !slices.Contains(exist, name) && (whole == name || !slices.Contains(exist, whole)) {
			t.Errorf("%s: there is no metric %s", where, name)
		}
	}
}
