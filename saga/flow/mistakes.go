package flow

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"jetmesh/internal/flows/flowstate"
	"jetmesh/internal/jsonx/jsonfields"
	"jetmesh/internal/jsonx/shape"
	"jetmesh/internal/obs/advice"
)

// lacksUnit recognizes a plain number. Tests use a nanosecond or a microsecond to force a timeout.
func lacksUnit(d time.Duration) bool {
	return d > time.Nanosecond && d < time.Millisecond && d != time.Microsecond
}

// warnOfMissingUnits is for the durations with which a flow can still get done: those of Sleep and UndoWithin.
func warnOfMissingUnits(ctx context.Context, def *flowstate.Definition) {
	for _, s := range def.Steps {
		if lacksUnit(s.Within) || lacksUnit(s.Undo.Within) {
			advice.DurationUnit.WarnOnce(ctx, def.Name+" "+s.Name).Str("definition", def.Name).Str("step", s.Name).
				Msg("a flow's duration is under a millisecond: multiply it by a unit, such as time.Minute")
		}
	}
}

// warnOfForgottenField only warns, because one field may have been removed and another added.
func warnOfForgottenField[S any](ctx context.Context, definition string, stored shape.Drift, blank []string, converted json.RawMessage) {
	added, filled := stored.Added(blank), shape.DriftOf(dataShape[S](), converted).Filled
	empty := slices.DeleteFunc(slices.Clone(added), func(field string) bool { return slices.Contains(filled, field) })
	if len(empty) > 0 && len(added)-len(empty) < len(stored.Unknown) {
		advice.ConvertedField.WarnOnce(ctx, definition).Str("definition", definition).Strs("stored", stored.Unknown).Strs("empty", empty).
			Msg("a flow's Convert leaves a new field empty: if it was renamed, copy its value")
	}
}

// renamedField implements flowstate.StepDefinition.Renamed. A field that the current payload omits too is only empty.
func renamedField[Q any](stored, current json.RawMessage) string {
	var blank []string
	if current != nil {
		blank = blankFields[Q](current, nil)
	}
	return shape.DriftOf(dataShape[Q](), stored).Renamed(blank)
}

// warnOfLoss runs only in tests, because the flow may never need the value. data must have been encoded, which rules out a
// cycle.
func warnOfLoss(ctx context.Context, place string, data any) {
	if !advice.InTest(ctx) {
		return
	}
	if field, remedy := jsonfields.Lost(data); remedy != "" {
		advice.LostValue.WarnOnce(ctx, place+field).Str("in", place).Str("field", strings.TrimPrefix(field, ".")).Str("remedy", remedy).
			Msg("a value in a flow's data does not survive JSON")
	}
}

// advised returns a copy of the compiled definition whose advice goes to the logger of ctx.
func (d Definition[S]) advised(ctx context.Context, def flowstate.Definition) *flowstate.Definition {
	def.Read = func(data json.RawMessage, blank []string) (json.RawMessage, []string, error) {
		return d.readIn(ctx, data, blank)
	}
	def.Inspect = func(step string, data any) { warnOfLoss(ctx, step, data) }
	return &def
}
