package flow

import (
	"bytes"
	"context"
	"encoding/json"
	"reflect"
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

// warnOfLoss only warns, because the flow may never need the value. data must have been encoded, which rules out a cycle.
func warnOfLoss(ctx context.Context, place string, data any) {
	field, remedy := lostValue(reflect.ValueOf(data), false)
	if remedy != "" && logging.IsNew("lost "+field, place) {
		logging.From(ctx).Warn().Str("in", place).Str("field", strings.TrimPrefix(field, ".")).Str("remedy", remedy).Msg("a value in a flow's data does not survive JSON")
	}
}

// lostValue finds a value that differs after it is stored and read back. untyped means that v is inside an interface.
func lostValue(v reflect.Value, untyped bool) (field, remedy string) {
	const maxExact = 1 << 53 // of a float64
	if !v.IsValid() || v.IsZero() {
		return "", ""
	}
	pointer := reflect.PointerTo(v.Type())
	switch {
	case v.Type() == reflect.TypeFor[time.Time]() && v.CanInterface():
		at := v.Interface().(time.Time)
		if _, change := at.ZoneBounds(); !change.IsZero() && at.Location() != time.Local {
			return "", "only the time's offset is stored: keep the zone's name in another field"
		}
	case v.Kind() == reflect.Pointer, v.Kind() == reflect.Interface:
		return lostValue(v.Elem(), untyped || v.Kind() == reflect.Interface)
	case jsonfields.Marshals(pointer), jsonfields.MarshalsText(pointer):
	case untyped && (v.CanInt() && (v.Int() > maxExact || v.Int() < -maxExact) || v.CanUint() && v.Uint() > maxExact):
		return "", "the number comes back as a rounded float64: use an integer type instead of any"
	default:
		return lostPart(v, untyped)
	}
	return "", ""
}

func lostPart(v reflect.Value, untyped bool) (field, remedy string) {
	switch v.Kind() {
	case reflect.Struct:
		for f, value := range v.Fields() {
			if isStored(f) {
				field, remedy = lostValue(value, untyped)
			} else if f.Tag.Get("json") != "-" && !value.IsZero() {
				remedy = "export the field"
			}
			if remedy != "" {
				return "." + f.Name + field, remedy
			}
		}
	case reflect.Slice, reflect.Array:
		for i := 0; i < v.Len() && v.Type().Elem().Kind() != reflect.Uint8; i++ {
			field, remedy = lostValue(v.Index(i), untyped)
			if remedy != "" {
				return "[]" + field, remedy
			}
		}
	case reflect.Map:
		for entry := v.MapRange(); entry.Next(); {
			field, remedy = lostValue(entry.Value(), untyped)
			if remedy != "" {
				return ".*" + field, remedy // a key may be personal data
			}
		}
	}
	return "", ""
}
