package doctor

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"jetmesh/internal/lab/testkit/doctest"
)

func TestProblemsLinkToTheRunbook(t *testing.T) {
	r := newReport([]Finding{{Check: "sagas", Level: OK}, {Check: "relay.lease", Level: Error}, {Check: "clock.nats", Level: Warning}})
	var out strings.Builder
	if err := r.Write(&out); err != nil {
		t.Fatal(err)
	}
	for i, want := range []string{"", "docs/operating/runbook.md#no-active-relay", "docs/operating/runbook.md#doctor-checks"} {
		if f := r.Findings[i]; f.Runbook != want || !strings.Contains(out.String(), want) {
			t.Errorf("%s links to %q, want %q, in\n%s", f.Check, f.Runbook, want, &out)
		}
	}
}

func TestReferenceOfChecks(t *testing.T) {
	var text strings.Builder
	for _, area := range descriptions {
		fmt.Fprintf(&text, "\n## %s\n\n| check | what it reports |\n|---|---|\n", area.title)
		for _, d := range area.checks {
			cell := d.text
			if d.runbook != "" {
				cell += " [What to do](" + d.runbook + ")."
			}
			fmt.Fprintf(&text, "| `%s` | %s |\n", d.check, strings.ReplaceAll(cell, "](docs/", "](../"))
		}
	}
	doctest.Generated(t, "../../../docs/reference/checks.md", text.String())
}

// checkName matches a check's name where it is declared or assigned, and any literal of the form "area.name".
var checkName = regexp.MustCompile(`(?:check\{|Check: |Check = )"([a-z_]+)"|"([a-z]+\.[a-z_]+)"`)

func TestDescriptionsMatchTheChecks(t *testing.T) {
	files, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}
	// An admin server adds the findings about other outboxes.
	files = append(files, "../../../admin/internal/across/doctor.go")
	undescribed := map[string]bool{}
	for _, name := range files {
		if name == "runbook.go" || strings.HasSuffix(name, "_test.go") {
			continue
		}
		source, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		for _, match := range checkName.FindAllStringSubmatch(string(source), -1) {
			undescribed[match[1]+match[2]] = true
		}
	}
	for _, area := range descriptions {
		for _, d := range area.checks {
			if !undescribed[d.check] && !strings.HasPrefix(d.check, "flows.") { // these end in a flow's condition
				t.Errorf("runbook.go describes %s twice, or no check has that name", d.check)
			}
			delete(undescribed, d.check)
		}
	}
	for name := range undescribed {
		t.Errorf("runbook.go does not describe the check %s", name)
	}
}
