//go:build full

package consume

import (
	"context"
	"testing"

	"jetmesh/mesh"
)

// A delivery that stayed active would keep an ordered subscription from ending its next takeover.
func TestDeliveryIsForgottenWhenItsRecordCannotBeRead(t *testing.T) {
	t.Parallel()
	pool := newPool(t)
	r := newRunner(pool, &Subscription{Name: "orders"})
	d := &delivery{r: r, facts: facts{sub: r.sub, event: mesh.Event{ID: "e1"}}}
	r.slots.keepAliveLocked(d)
	ended, end := context.WithCancel(t.Context())
	end()
	if ok := d.loadRecord(ended); ok || len(r.heartbeats.active) > 0 {
		t.Errorf("read: %v, active deliveries: %d", ok, len(r.heartbeats.active))
	}
}
