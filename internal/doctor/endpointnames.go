package doctor

import (
	"context"

	"github.com/google/uuid"

	"jetmesh/webhook/endpoints"
)

// EndpointFact holds the name of the webhook endpoint that a finding is about. The subject stays its id.
const EndpointFact = "endpoint"

// nameEndpoints adds endpoints' names to the findings about them. If the names cannot be read, the ids suffice.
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
			f.Found = "endpoint " + all[i].Name + ": " + f.Found
		}
	}
}
