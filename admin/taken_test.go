//go:build full

package admin_test

import (
	"fmt"
	"testing"

	"jetmesh/internal/lab/testkit/meshtest"
)

func TestEnqueueWithTheKeyOfAnotherAggregateIsAConflict(t *testing.T) {
	t.Parallel()
	d := openDesk(t, meshtest.New(t))
	type answer struct {
		Code, ExistingID string
		Record           struct{ ID string }
	}
	for i, c := range []struct{ path, fields string }{
		{"/events", `"eventType":"refund"`},
		{"/events", `"eventType":"refund","notBefore":"2100-01-01T00:00:00Z"`},
		{"/compensation-commands", `"commandType":"refund"`},
	} {
		post := func(aggregate string) (int, answer) {
			status, _, body := d.ask("POST", base+c.path,
				fmt.Sprintf(`{"consumer":"bank",%s,"aggregateType":"order","aggregateId":%q,"idempotencyKey":"refund:%d","payload":1}`, c.fields, aggregate, i))
			return status, decode[answer](t, body)
		}
		_, first := post("O-1")
		if status, again := post("O-1"); status != 200 || again.Record != first.Record {
			t.Errorf("%v, a repeat: got %d %+v, want 200 and the first record", c, status, again)
		}
		if status, other := post("O-2"); status != 409 || other.Code != "key_taken" || other.ExistingID != first.Record.ID {
			t.Errorf("%v: got %d %+v, want 409 key_taken with the id %s", c, status, other, first.Record.ID)
		}
	}
}
