package contracts

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/access"
	"jetmesh/internal/flows/flowstate"
	"jetmesh/internal/jsonx/shape"
)

// maxFlows is the maximum number of open flows per definition whose data is tried.
const maxFlows = 100_000

// flowSteps stands for the event type in findings about the steps of open flows.
const flowSteps = "flow.steps"

// flowsToTry returns the file's definitions, and one without steps for each definition that the service drops.
func (c *check) flowsToTry() []shape.Reader {
	flows := slices.Clone(c.file.Flows)
	for _, f := range flows {
		if f.Steps == nil {
			c.noteLeftOut("the steps of " + f.Subscription + ", which the file lacks: write it again")
		}
	}
	for _, old := range slices.Concat(c.base.Flows, c.pushed.Flows) {
		same := func(f shape.Reader) bool { return f.Consumer == old.Consumer }
		moved := slices.ContainsFunc(c.state.services, func(s service) bool { return s.Service != c.file.Service && slices.ContainsFunc(s.Flows, same) })
		if !moved && !slices.ContainsFunc(flows, same) {
			flows = append(flows, shape.Reader{Type: shape.FlowData, Consumer: old.Consumer, Subscription: old.Subscription, Steps: &[]shape.Step{}})
		}
	}
	return flows
}

// tryOpenFlows checks that a definition's new version can read the data of its open flows, and has their steps.
func (h *Handlers) tryOpenFlows(ctx context.Context, data shape.Reader, result *client.ContractTrial) error {
	actor := access.ActorOf(ctx)
	if needs := actor.MissingPermission(access.ViewEvents, data.Consumer); needs != "" {
		return access.Denied(needs)
	}
	if ok, err := h.Flows().Readable(ctx); !ok {
		return err
	}
	t := trial{reader: data, hidden: h.HiddenFrom(actor)}
	steps := shape.Reader{Type: flowSteps, Consumer: data.Consumer, Subscription: data.Subscription}
	tried := 0
	err := h.Flows().EachOpenFlow(ctx, strings.TrimPrefix(data.Consumer, flowstate.Consumer("")), maxFlows, func(f *flowstate.Flow) {
		tried++
		stored, _ := t.hide(f.Data)
		t.findings.add(t.reader, f.ID, tryData(data, f, stored), false)
		if data.Steps != nil {
			t.findings.add(steps, f.ID, trySteps(*data.Steps, f), false)
		}
	})
	if tried == maxFlows {
		t.findings.list = append(t.findings.list, findingOf(data, shape.Finding{Verdict: shape.CannotTell, Reason: fmt.Sprintf("has more open flows than the %d that were tried", tried)}))
	}
	result.Payloads += tried
	result.Waiting += tried
	result.Findings = append(result.Findings, t.findings.list...)
	return err
}

// tryData returns the reasons why a definition may not read an open flow's data. visible is that data without hidden values.
func tryData(data shape.Reader, f *flowstate.Flow, visible []byte) shape.Result {
	converts := data.Unknown == shape.Upcast
	data.Unknown = ""
	breaks := func(format string, args ...any) shape.Result {
		return shape.Result{{Verdict: shape.Breaks, Reason: fmt.Sprintf(format, args...)}}
	}
	switch {
	case data.Steps != nil && len(*data.Steps) == 0 && f.DataVersion > 0: // the definition is dropped; trySteps says that
		return nil
	case f.DataVersion > data.DataVersion:
		return breaks("has version %d, so flows of version %d would wait for newer code", data.DataVersion, f.DataVersion)
	case f.DataVersion < data.DataVersion && !converts:
		return breaks("has no Upgrade from version %d to %d, so they would stall", f.DataVersion, data.DataVersion)
	case f.DataVersion < data.DataVersion:
		return nil
	}
	found := slices.DeleteFunc(shape.Try(data, visible), func(f shape.Finding) bool { return f.Kind != shape.Mismatch })
	switch renamed := shape.DriftOf(data.Shape, f.Data).Renamed(f.Blank); {
	case renamed == "":
	case data.DataVersion > 0: // the flow would go on, which is right if one field was removed and another added
		found = append(found, doubted(breaks("%s", renamed), ": if that field was renamed, raise the Version")...)
	default:
		found = append(found, breaks("%s", renamed)...)
	}
	if converts && data.DataVersion == 0 {
		return doubted(found, ", and leaves that to its Convert")
	}
	return found
}

// warnOfLate adds a warning for each break of a reader that matters only if a flow's Late decodes the event.
func (c *check) warnOfLate(r shape.Reader, judge func(shape.Reader) shape.Result) {
	if !r.Late {
		return
	}
	for _, f := range doubted(judge(r.OfLate()).Breaks(), ", if its Late decodes the event") {
		c.out.Warnings = append(c.out.Warnings, findingOf(r, f))
	}
}

// trySteps returns a break for each step that an open flow needs, and the definition lacks.
func trySteps(steps []shape.Step, f *flowstate.Flow) (found shape.Result) {
	if len(steps) == 0 {
		return shape.Result{{Verdict: shape.Breaks, Reason: "would no longer run them: keep the definition until they have finished"}}
	}
	var def flowstate.Definition
	for _, s := range steps {
		step := flowstate.StepDefinition{Name: s.Name, Kind: s.Kind, Twins: s.Twins, Requests: s.Requests}
		for _, eventType := range s.Awaits {
			step.Events = append(step.Events, flowstate.EventDefinition{Type: eventType})
		}
		def.Steps = append(def.Steps, step)
	}
	lacks, mayLack := def.Lacks(f)
	for _, what := range mayLack {
		found = append(found, shape.Finding{Verdict: shape.CannotTell, Reason: "would lack " + what + ", and they stall unless they recognize their own"})
	}
	for _, what := range lacks {
		found = append(found, shape.Finding{Verdict: shape.Breaks, Reason: "would lack " + what + ", at which they would stall"})
	}
	return found
}

// tryInFlows tries the payloads that open flows hold: requests that they may send again or undo, and answers that they
// have not applied yet. It returns the routes of their requests by key, if the file reads replies.
func (h *Handlers) tryInFlows(ctx context.Context, ts *trials) (requests map[string]route, err error) {
	byRoute, replies := map[route][]*trial{}, map[route][]*trial{}
	for _, t := range ts.all {
		r := route{t.reader.Consumer, t.reader.Type}
		if t.reader.Reply {
			replies[r] = append(replies[r], t)
		} else {
			byRoute[r] = append(byRoute[r], t)
		}
	}
	if ok, err := h.Flows().Readable(ctx); !ok {
		return nil, err
	}
	requests = map[string]route{}
	var types []string
	for _, t := range ts.all {
		types = append(types, t.reader.Type)
	}
	return requests, h.Flows().EachOpenFlowUsing(ctx, types, maxWaiting, func(f *flowstate.Flow) {
		ts.waiting++ // count the flow itself, so that the result reports it if the limit cut the list short
		try := func(all []*trial, contentType string, payload []byte) {
			for _, t := range all {
				delete(t.waited, f.ID) // a flow may hold several payloads, all under the flow's id
				ts.tryWaiting(t, f.ID, contentType, payload)
			}
		}
		for _, s := range f.Steps {
			request := route{s.To.Consumer, s.To.Type}
			if s.Key != "" && len(replies) > 0 {
				requests[s.Key] = request
			}
			if s.Status == flowstate.StepWaiting && s.Request != nil {
				try(byRoute[request], "", s.Request)
			}
			if s.Request != nil && !slices.Contains([]flowstate.Status{flowstate.StepRefused, flowstate.StepUndone, flowstate.StepSkipped}, s.Status) {
				try(byRoute[route{s.Undo.To.Consumer, s.Undo.To.Type}], "", s.Request)
			}
			if s.Answer != nil {
				try(replies[request], s.Answer.ContentType, s.Answer.Payload)
				try(byRoute[route{flowstate.Consumer(f.Definition), cmp.Or(s.Answer.Type, s.Awaits)}], s.Answer.ContentType, s.Answer.Payload)
			}
		}
	})
}
