package overview

import (
	"jetmesh/admin/client"
	"jetmesh/internal/flows/flowstore"
)

// flowCauses returns a cause for each group of flows that needs an operator. They reuse the codes of dead sagas and
// waiting events, because clients accept only the known codes.
func flowCauses(groups []flowstore.Group) (causes []cause) {
	for _, g := range groups {
		c := client.Cause{
			Kind: "saga", Code: client.EventsWaiting, ErrorCode: "flow_" + g.Condition, Text: g.Text() + ".", Error: g.Why(), NeedsPerson: !g.Brief(),
			Count: g.Count, Since: g.Since().UTC(), FlowId: g.Sample.ID, FlowName: g.Sample.Definition, Command: g.Command(),
		}
		if g.Condition == flowstore.Dead || g.Condition == flowstore.Flagged {
			c.Code = client.SagasDead
			c.Exhausted = g.Count
		}
		causes = append(causes, codedCause(c))
	}
	return causes
}
