package remote

import (
	"cmp"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
)

// maxOrigins bounds the groups whose origin a command asks for, since each costs a query.
const maxOrigins = 10

// hintAtOrigins names the process or build of each group whose failures come from one.
func (c *adminCall) hintAtOrigins(groups []client.FailureGroup) {
	for _, g := range groups[:min(len(groups), maxOrigins)] {
		if g.Status == "failed" && g.Planned < g.Total && g.SampleId != "" {
			if origin := c.originOf(g.SampleId, g.Subscription); origin != "" {
				c.printHint("%s in %s: %s", operate.Printable(g.EventType), operate.Printable(cmp.Or(g.Handler, g.Consumer)), operate.Printable(origin))
			}
		}
	}
}

// originOf returns "" if there is no origin, or the server cannot tell.
func (c *adminCall) originOf(sampleID, subscription string) string {
	origin, _ := c.GetFailureOrigin(withoutLink(c.ctx), client.GetFailureOriginParams{SampleId: sampleID, Subscription: subscription})
	return origin.Text
}
