package contracts

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/access"
	"jetmesh/internal/above/flows/flowstate"
	"jetmesh/internal/jsonx/shape"
)

// maxFlows bounds the open flows of a definition whose data is tried.
const maxFlows = 100_000

// tryFlows tries the type of a definition's data on its open flows.
func (h *Handlers) tryFlows(ctx context.Context, data shape.Reader, result *client.ContractTrial) error {
	actor := access.ActorOf(ctx)
	if needs := actor.MissingPermission(access.ViewEvents, data.Consumer); needs != "" {
		return access.Denied(needs)
	}
	if ok, err := h.Flows().Readable(ctx); !ok {
		return err
	}
	t := trial{reader: data, hidden: h.HiddenFrom(actor), index: map[shape.Finding]int{}}
	converts := data.Unknown == shape.Upcast
	data.Unknown = ""
	tried := 0
	err := h.Flows().OpenData(ctx, strings.TrimPrefix(data.Consumer, flowstate.Consumer("")), maxFlows, func(f *flowstate.Flow) {
		tried++
		stored, _ := t.hide(f.Data)
		found := slices.DeleteFunc(shape.Try(data, stored), func(f shape.Finding) bool { return f.Kind != shape.Mismatch })
		if renamed := shape.DriftOf(data.Shape, f.Data).Renamed(f.Blank); renamed != "" {
			found = append(found, shape.Finding{Verdict: shape.Breaks, Reason: renamed})
		}
		for i := 0; converts && i < len(found); i++ {
			found[i].Verdict, found[i].Reason = shape.CannotTell, found[i].Reason+", and leaves that to its Convert"
		}
		t.add(f.ID, found)
	})
	if tried == maxFlows {
		t.findings = append(t.findings, findingOf(data, shape.Finding{Verdict: shape.CannotTell, Reason: fmt.Sprintf("has more open flows than the %d that were tried", tried)}))
	}
	result.Payloads, result.Findings = result.Payloads+tried, append(result.Findings, t.findings...)
	return err
}
