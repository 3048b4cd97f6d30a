package erase

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/jackc/pgerrcode"

	"jetmesh/internal/pg/anydriver"
	"jetmesh/internal/tenant"
)

const maxTenantsNamed = 10

// warnOfTenants returns a warning if several tenants have the aggregate, since they may only share its id. It must
// follow the search, and precede the erasure, which removes the headers.
func (x *erasure) warnOfTenants(ctx context.Context) ([]string, error) {
	for _, table := range []string{"outbox", "scheduled", "topic_event", "topic_scheduled", "recurring"} {
		var found []string
		query := `select array(select distinct coalesce(headers ->> '` + tenant.Header + `', '') from {{schema}}.` + table + whereAggregate + `)`
		err := x.db().QueryRow(ctx, x.Schema.SQL(query), x.aggregateType, x.aggregateID).Scan(&found)
		if err != nil && anydriver.SQLState(err) != pgerrcode.InsufficientPrivilege { // the search has dealt with a missing grant
			return nil, fmt.Errorf("admin: search the aggregate's tenants: %w", err)
		}
		for _, name := range found {
			x.tenants[name] = true
		}
	}
	delete(x.tenants, "")
	if len(x.tenants) < 2 {
		return nil, nil
	}
	var names []string
	for _, name := range slices.Sorted(maps.Keys(x.tenants)) {
		names = append(names, strconv.Quote(name))
	}
	if len(names) > maxTenantsNamed {
		names = append(names[:maxTenantsNamed], "and more")
	}
	return []string{fmt.Sprintf("%d tenants have %q %q, and an erasure covers them all: %s. To keep tenants apart, put the tenant into aggregate ids",
		len(x.tenants), x.aggregateType, x.aggregateID, strings.Join(names, ", "))}, nil
}
