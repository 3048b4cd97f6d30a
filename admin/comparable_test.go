package admin_test

import (
	"reflect"
	"testing"

	"jetmesh/admin/client"
	"jetmesh/internal/engine/view"
	"jetmesh/internal/operator"
	"jetmesh/internal/webhooks/endpoints"
)

// Programs may compare these with ==, which a slice among their fields would break.
func TestTypesStayComparable(t *testing.T) {
	t.Parallel()
	for _, v := range []any{view.FailureGroup{}, operator.FailureGroup{}, client.FailureGroup{}, client.ListDeadLettersParams{}, endpoints.Attempt{},
		client.Event{}, client.SubscriberStatus{}, client.Cause{}, client.GetMapParams{}} {
		if !reflect.TypeOf(v).Comparable() {
			t.Errorf("%T is not comparable", v)
		}
	}
}
