//go:build full

package doctor_test

import (
	"slices"
	"testing"

	"jetmesh/internal/diagnose/doctor"
)

func TestTenantHeaderInTheWrongCaseIsNamed(t *testing.T) {
	t.Parallel()
	p := newPatient(t)
	p.serve()
	p.exec(`select mesh.write('mail', 'order.placed', 'order', 'O-1', '1', headers => '{"tenant":"acme","Region":"eu"}')`)
	_, by := examine(t, p.cfg)
	if f, found := by["outbox.tenant_header"]; found {
		t.Errorf("got %+v, want no finding", f)
	}
	p.exec(`select mesh.write('mail', 'order.paid', 'order', 'O-1', '1', headers => '{"Tenant":"acme"}')`)
	_, by = examine(t, p.cfg)
	expect(t, by, "outbox.tenant_header", doctor.Warning, "order.paid has the header Tenant")
	if !slices.ContainsFunc(doctor.Outages(t.Context(), p.cfg).Findings, func(f doctor.Finding) bool { return f.Check == "outbox.tenant_header" }) {
		t.Error("the overview does not get the finding")
	}
}
