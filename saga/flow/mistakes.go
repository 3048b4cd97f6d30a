package flow

import (
	"bytes"
	"context"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"jetmesh/internal/jsonx/jsonfields"
	"jetmesh/internal/jsonx/shape"
	"jetmesh/internal/obs/logging"
)

// warnOfReplacement only warns, because a program may replace a shared step's function on purpose.
func warnOfReplacement(replaces bool, step, method string) {
	if replaces && logging.IsNew("second "+method, step) {
		logging.From(context.Background()).Warn().Str("step", step).Str("method", method).Msg("a step's second function replaces its first: combine them into one")
	}
}

// lacksUnit recognizes a plain number. Tests use a nanosecond or a microsecond to force a timeout.
func lacksUnit(d time.Duration) bool {
	return d > time.Nanosecond && d < time.Millisecond && d != time.Microsecond
}

// warnOfMissingUnit is for the durations with which a flow can still get done.
func warnOfMissingUnit(definition, setting string, d time.Duration) {
	if lacksUnit(d) && logging.IsNew("unit of "+setting, definition) {
		logging.From(context.Background()).Warn().Str("definition", definition).Str("setting", setting).
			Msg("a flow's duration is under a millisecond: multiply it by a unit, such as time.Minute")
	}
}

// warnOfForgottenField only warns, because one field may have been removed and another added.
func warnOfForgottenField[S any](definition string, stored shape.Drift, blank []string, converted json.RawMessage) {
	added, filled := stored.Added(blank), shape.DriftOf(dataShape[S](), converted).Filled
	empty := slices.DeleteFunc(slices.Clone(added), func(field string) bool { return slices.Contains(filled, field) })
	if len(empty) > 0 && len(added)-len(empty) < len(stored.Unknown) && logging.IsNew("forgotten field", definition) {
		logging.From(context.Background()).Warn().Str("definition", definition).Strs("stored", stored.Unknown).Strs("empty", empty).
			Msg("a flow's Convert leaves a new field empty: if it was renamed, copy its value")
	}
}

// isOtherReply reports whether a reply or an event decodes as an R without having any of its fields.
func isOtherReply[R any](payload []byte) bool {
	if string(bytes.TrimSpace(payload)) == "null" {
		zero, err := json.Marshal(new(R))
		return err == nil && string(zero) != "null" && string(zero) != "{}"
	}
	drift := shape.DriftOf(dataShape[R](), payload)
	return len(drift.Added(nil)) > 0 && slices.Equal(drift.Missing, shape.DriftOf(dataShape[R](), []byte("{}")).Missing)
}

// renamedField implements flowstate.StepDefinition.Renamed. A field that the current payload omits too is only empty.
func renamedField[Q any](stored, current json.RawMessage) string {
	var blank []string
	if current != nil {
		blank = blankFields[Q](current, nil)
	}
	return shape.DriftOf(dataShape[Q](), stored).Renamed(blank)
}

// warnOfLoss only warns, because the flow may never need the value. data must have been encoded, which rules out a cycle.
func warnOfLoss(ctx context.Context, place string, data any) {
	field, remedy := jsonfields.Lost(data)
	if remedy != "" && logging.IsNew("lost "+field, place) {
		logging.From(ctx).Warn().Str("in", place).Str("field", strings.TrimPrefix(field, ".")).Str("remedy", remedy).Msg("a value in a flow's data does not survive JSON")
	}
}
