//go:build full

package flowmodel

import (
	"testing"
	"time"

	"github.com/google/uuid"

	"jetmesh/outbox/outboxtest"
)

func TestModelsBarrierIsThatOfTheSQLFunction(t *testing.T) {
	t.Parallel()
	env := outboxtest.New(t, outboxtest.Config{})
	const calls = 4
	for order := range 1 << calls {
		key, model := uuid.NewString()+"/1", barrier{}
		var ops []string
		for i := range calls {
			undo := order >> i & 1
			ops = append(ops, []string{"forward", "compensate"}[undo])
			var got bool
			if err := env.Pool.QueryRow(t.Context(), `select mesh.flow_barrier($1, $2)`, key, ops[i]).Scan(&got); err != nil {
				t.Fatal(err)
			}
			if want := model.pass(key, undo == 1, time.Time{}); got != want {
				t.Errorf("after %q, flow_barrier returns %t, and the model %t", ops, got, want)
			}
		}
	}
}
