package webhook_test

import (
	"strconv"
	"testing"
	"time"

	"jetmesh/webhook"
)

func TestFullListOfUnsentTypesHidesNoAlarm(t *testing.T) {
	t.Parallel()
	var u webhook.Unsent
	now := time.Now()
	for i := 0; u.AddType("internal."+strconv.Itoa(i), now, false, false); i++ {
	}
	if !u.AddType("order.placed", now, true, false) {
		t.Error("a type that the filter lists is not reported")
	}
	if !u.AddType("order.paid", now, false, true) || !u.AllTypes {
		t.Error("an endpoint that can get no type is not reported")
	}
	if u.AddType("order.paid", now, false, true) {
		t.Error("a repeat changes the report")
	}
}
