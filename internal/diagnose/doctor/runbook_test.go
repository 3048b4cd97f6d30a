package doctor

import (
	"strings"
	"testing"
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
