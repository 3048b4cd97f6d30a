package flow

import (
	"context"
	"reflect"

	"jetmesh/internal/jsonx/jsonfields"
	"jetmesh/internal/obs/logging"
)

// warnOfReplacement only warns, because a program may replace a shared step's function on purpose.
func warnOfReplacement(replaces bool, step, method string) {
	if replaces && logging.IsNew("second "+method, step) {
		logging.From(context.Background()).Warn().Str("step", step).Str("method", method).Msg("a step's second function replaces its first: combine them into one")
	}
}

func warnOfUnexported[S any](ctx context.Context, definition string) {
	if name := jsonfields.Unexported(reflect.TypeFor[S]()); name != "" && logging.IsNew("unexported data", definition) {
		logging.From(ctx).Warn().Str("definition", definition).Str("struct", name).Msg("a struct in a flow's data is stored as {}: export its fields")
	}
}
