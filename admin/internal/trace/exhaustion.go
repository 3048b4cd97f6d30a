package trace

import (
	"fmt"
	"time"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/render"
	"jetmesh/internal/engine/invoke"
	"jetmesh/internal/engine/ledger"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/outbox"
)

// attemptSummary describes a run of an event's handler, or of its OnExhausted.
func attemptSummary(number, generation int, code, message string) string {
	attempt := fmt.Sprintf("attempt %d%s", number, generationSuffix(generation))
	switch code {
	case invoke.CodeOnExhaustedRan:
		return attempt + ": OnExhausted ran" + reasonSuffix(message)
	case invoke.CodeOnExhaustedFailed:
		return attempt + ": OnExhausted failed" + reasonSuffix(message)
	}
	return attempt + " " + render.AttemptOutcome(code) + errorSuffix(code, message)
}

// functionNodes returns the successful run of a handler's OnExhausted since the last replay, if any. The handler's own error
// tells of a failed run.
func functionNodes(handler *client.TraceNode, written time.Time, rec *meshtype.Record) []client.TraceNode {
	state, due := ledger.FunctionState(rec), &rec.OnExhausted
	if state != meshtype.ExhaustionRan && state != meshtype.ExhaustionDealtWith || len(rec.Attempts) == 0 {
		return nil
	}
	node := client.TraceNode{
		Id: handler.Id + ":on-exhausted", RecordId: handler.RecordId, Parent: handler.Parent, Kind: client.TraceNodeHandler, Name: handler.Name + " (OnExhausted)",
		TraceId: handler.TraceId, Tap: handler.Tap, State: stateOfStatus(outbox.StatusDispatched, false), Failures: due.Failures,
	}
	last := rec.Attempts[len(rec.Attempts)-1]
	ran(&node, written, last.StartedAt, last.Duration)
	return []client.TraceNode{node}
}
