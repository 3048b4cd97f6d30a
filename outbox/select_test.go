package outbox_test

import (
	"testing"

	"jetmesh/internal/operator"
)

func TestBulkOperationsCheckTheSchemaNameBeforeTheyQuery(t *testing.T) {
	t.Parallel()
	const id = "00000000-0000-4000-8000-000000000001"
	op, targets := operator.Operator{Schema: "My Schema"}, []operator.Target{{ID: id}}
	_, targetsErr := op.Targets(t.Context(), []string{id})
	_, refusalsErr := op.Refusals(t.Context(), targets)
	want := op.Schema.Check()
	for _, err := range []error{targetsErr, refusalsErr, op.ReplayMany(t.Context(), targets, operator.Action{})[0].Err} {
		if err == nil || err.Error() != want.Error() {
			t.Errorf("got %v, want %v", err, want)
		}
	}
}
