package erase

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"jetmesh/internal/flows/flowstate"
	"jetmesh/internal/tenant"
)

// ErrSeveralTenants means that an erasure was refused because it names no tenant, and several have the aggregate.
var ErrSeveralTenants = errors.New("admin: several tenants have this aggregate")

const maxTenantsNamed = 10

// tenantOfRow is [tenantOf] in SQL.
const tenantOfRow = `coalesce(headers ->> '` + tenant.Header + `', headers ->> '` + flowstate.HeaderKeptTenant + `', '')`

// tenantOf also finds the tenant of an event that was kept for a flow.
func tenantOf(headers map[string]string) string {
	return cmp.Or(tenant.Of(headers), headers[flowstate.HeaderKeptTenant])
}

// isOfOtherTenant notes an entry's tenant, and reports whether the erasure must spare the entry. One without a tenant is
// not spared, since no other erasure could claim it.
func (x *erasure) isOfOtherTenant(id, name string) bool {
	x.tenants[name] = true
	if tenant.Differ(name, x.Tenant) {
		x.ofOtherTenants[id] = true
	}
	return x.ofOtherTenants[id]
}

// checkTenants follows the search. It returns a warning if the data that it has found may be another tenant's.
func (x *erasure) checkTenants() (warnings []string, err error) {
	var others []string
	for _, name := range slices.Sorted(maps.Keys(x.tenants)) {
		if name != "" && name != x.Tenant {
			others = append(others, strconv.Quote(name))
		}
	}
	if len(others) > maxTenantsNamed {
		others = append(others[:maxTenantsNamed], "and more")
	}
	list := strings.Join(others, ", ")
	switch {
	case x.Tenant == "" && len(others) > 1:
		return nil, fmt.Errorf("%w: %s. Name the one to erase with --tenant", ErrSeveralTenants, list)
	case x.Tenant == "" || len(others) == 0:
		return nil, nil
	case !x.tenants[x.Tenant]:
		warnings = append(warnings, fmt.Sprintf("no data of %q %q has the tenant %q, but some has %s", x.aggregateType, x.aggregateID, x.Tenant, list))
	}
	if x.tenants[""] {
		warnings = append(warnings, fmt.Sprintf("the erasure also covers the data of %q %q that has no tenant, although it may belong to %s", x.aggregateType, x.aggregateID, list))
	}
	return warnings, nil
}
