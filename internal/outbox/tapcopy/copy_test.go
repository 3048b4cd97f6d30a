package tapcopy_test

import (
	"maps"
	"testing"

	"github.com/google/uuid"

	"jetmesh/internal/engine/taps"
	"jetmesh/outbox"
)

func TestTapGetsTheOriginalAndHasItsOwnRow(t *testing.T) {
	t.Parallel()
	e, stats := newEnv(t), new(log)
	e.start(owner(), stats.tap("stats"))
	e.relay()
	event := placed.For("orders").New("O-1", 1)
	event.IdempotencyKey = "placed:1"
	event.Headers = map[string]string{"tenant": "acme"}
	event.MaxAttempts = 2
	row := e.AwaitStatus(e.Write(event)[0].Row.ID, outbox.StatusDispatched)

	stats.expect(t, 1)
	d := stats.deliveries()[0]
	if d.ID != row.ID || d.Consumer != "orders" || d.IdempotencyKey != "placed:1" || d.Sequence != row.Seq || !maps.Equal(d.Headers, event.Headers) || !d.Time.Equal(row.Time) {
		t.Errorf("the tap got %+v, want the event of row %+v", d.Event, row.Event)
	}
	if d.Subscription != "stats" || d.MaxAttempts != 10 {
		t.Errorf("it ran as %s with %d attempts, want as stats with its own 10", d.Subscription, d.MaxAttempts)
	}
	copied := e.AwaitStatus(taps.CopyID(uuid.MustParse(row.ID), "stats-on-orders").String(), outbox.StatusDispatched)
	if copied.Consumer != "stats-on-orders" || copied.IdempotencyKey != "stats-on-orders:placed:1" {
		t.Errorf("the copy is %+v", copied.Event)
	}
}
