package render

import (
	"fmt"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/problem"
	"jetmesh/internal/engine/meshtype"
)

// Freshness reports how current a view is. It returns an error if the view was never loaded.
func Freshness(f meshtype.Freshness, viewName string) (client.Freshness, error) {
	if f.AsOf.IsZero() {
		return client.Freshness{}, fmt.Errorf("%w: the %s were not read from NATS yet", problem.ErrUnavailable, viewName)
	}
	return client.Freshness{AsOf: f.AsOf.UTC(), Complete: !f.Stale}, nil
}
