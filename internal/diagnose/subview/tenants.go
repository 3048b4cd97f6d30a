package subview

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"jetmesh/admin/client"
	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/natsx/roster"
)

// slotHolders returns the tenants with the most handlers that have run for a while.
func slotHolders(subscription string, processes []roster.Process, now time.Time) (list []client.TenantEvents) {
	counts := map[string]int{}
	for _, run := range roster.Runs(processes, now) {
		if run.Subscription == subscription && run.Fair {
			counts[strings.ToValidUTF8(run.Tenant, "")]++
		}
	}
	for tenant, n := range counts {
		list = append(list, client.TenantEvents{Tenant: tenant, Events: n})
	}
	slices.SortFunc(list, func(a, b client.TenantEvents) int {
		return cmp.Or(b.Events-a.Events, cmp.Compare(a.Tenant, b.Tenant))
	})
	return list[:min(len(list), subscribers.MaxListedTenants)]
}
