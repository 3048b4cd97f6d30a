//go:build full

package doctor_test

import (
	"strings"
	"testing"

	"jetmesh/internal/diagnose/doctor"
	"jetmesh/internal/obs/advice"
)

func TestIgnoredAdviceIsLeftOutAndOtherAdviceNamesItsCode(t *testing.T) {
	t.Setenv(advice.Variable, "tenant-header")
	p := newPatient(t)
	p.serve()
	p.exec(`select mesh.write('mail', 'order.paid', 'order', 'O-1', '1', headers => '{"Tenant":"acme"}')`)
	p.exec(`select mesh.recur('poll', 'mail', 'a', 'a', '1', '7', cron => '* 9 * * *')`)
	report, by := examine(t, p.cfg)
	if f, found := by["outbox.tenant_header"]; found {
		t.Errorf("got %+v, which is ignored", f)
	}
	expect(t, by, "outbox.recurring", doctor.Warning, "misleading")
	var table strings.Builder
	if err := report.Write(&table); err != nil || !strings.Contains(table.String(), "add cron-expression to JETMESH_IGNORE_ADVICE") {
		t.Errorf("got %v and the table\n%s", err, &table)
	}
}
