package doctor

import (
	"strings"
	"testing"

	"jetmesh/internal/diagnose/subhealth"
	"jetmesh/internal/engine/meshtype"
)

func TestFairByAHeaderThatNoEventHasIsNamed(t *testing.T) {
	t.Parallel()
	examine := func(fairBy string, tenants ...meshtype.TenantEvents) []Finding {
		durable := &meshtype.Durable{FairBy: fairBy, FairQueue: &meshtype.FairQueue{Events: 90, Tenants: tenants}}
		return fairFindings([]meshtype.SubscriptionState{{Durable: durable}}, new(subhealth.Facts))
	}
	nameless := meshtype.TenantEvents{Events: 90}
	if got := examine("customer", nameless); len(got) != 1 || got[0].Level != Warning || !strings.Contains(got[0].Found, "header customer") {
		t.Errorf("got %+v, want a warning that names the header", got)
	}
	if got := examine("customer", nameless, meshtype.TenantEvents{Tenant: "acme", Events: 1}); len(got) != 1 || got[0].Level != OK {
		t.Errorf("with a tenant: got %+v, want no warning", got)
	}
	if got := examine("", nameless); len(got) != 0 {
		t.Errorf("without FairBy: got %+v, want nothing", got)
	}
}
