//lint:file-ignore SA1019 this is the deprecated way to run a definition

package sagatest

import (
	"testing"

	"jetmesh/outbox"
	"jetmesh/outbox/outboxtest"
	"jetmesh/saga/flow"
)

// NewFlows runs the definition's subscription in env.
//
// Deprecated: use [RunFlows].
func NewFlows[S any](tb testing.TB, env *outboxtest.Env, def flow.Definition[S]) *Flows[S] {
	tb.Helper()
	if def.DoneSQL != nil || def.UndoneSQL != nil {
		return RunFlows(tb, env, flow.New(outbox.NewSQL(env.DB()).WithSchema(def.Schema), def))
	}
	return RunFlows(tb, env, flow.New(outbox.New(env.Pool).WithSchema(def.Schema), def))
}
