package outboxtest_test

import (
	"testing"
	"time"

	"jetmesh/mesh"
	"jetmesh/outbox/outboxtest"
)

func TestAdvanceMakesNoEventLate(t *testing.T) {
	t.Parallel()
	env, began := outboxtest.New(t, outboxtest.Config{}), time.Now()
	id := env.Write(mesh.Event{Consumer: "mail", Type: "due", NotBefore: began.Add(time.Hour)})
	env.Advance(72 * time.Hour)
	env.Settle()
	if row, _ := env.Event(id); row.Time.Before(began) {
		t.Errorf("the event's Time is %s, before the test began", row.Time)
	}
}
