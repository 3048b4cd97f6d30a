package consume

import (
	"context"
	"testing"
	"time"

	"jetmesh/internal/engine/expiry"
)

func TestNoHandlerStartsAfterTheMachineWasSuspended(t *testing.T) {
	o := &order{leaseDeadline: expiry.After(time.Now(), time.Hour)}
	o.tenure, o.endTenure = context.WithCancel(t.Context())
	if !o.holdsLeaseLocked() {
		t.Fatal("a fresh lease is over")
	}
	o.leaseDeadline.Wall = o.leaseDeadline.Wall.Add(-2 * time.Hour) // only the wall clock went on
	if o.holdsLeaseLocked() || o.tenure.Err() == nil {
		t.Error("the term goes on")
	}
}
