package doctor

import (
	"context"
	"strings"

	"github.com/google/uuid"

	"jetmesh/internal/webhooks/endpoints"
)

// EndpointFact is the key of the fact that holds a webhook endpoint's name. The finding's Subject is the endpoint's id.
const EndpointFact = "endpoint"

// nameEndpoints adds the endpoint's name to each finding about a webhook endpoint. If the names cannot be read, the
// findings keep only the ids.
func (e *examination) nameEndpoints(ctx context.Context, findings []Finding) {
	about := map[string][]*Finding{}
	for i := range findings {
		if id, _ := endpoints.IDOf(findings[i].Subject); uuid.Validate(id) == nil {
			about[id] = append(about[id], &findings[i])
		}
	}
	if len(about) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, e.Timeout)
	defer cancel()
	all, _ := endpoints.NewRegistry(e.m).List(ctx)
	for i := range all {
		for _, f := range about[all[i].ID] {
			*f = f.fact(EndpointFact, all[i].Name)
			f.Found = "endpoint " + all[i].Name + ": " + strings.TrimPrefix(f.Found, "is ")
		}
	}
}
