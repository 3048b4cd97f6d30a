package outbox_test

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestOfOperatorsThatMeetOneWins(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	env.Relay(outbox.RelayConfig{})
	var h fixture.Switchable
	h.Set(mesh.Permanent(errors.New("down")))
	m, _ := env.Handle(h.On("orders"))
	op := fixture.Operator(env, m)
	for round := range 10 {
		id := env.Write(fixture.Keyed(fmt.Sprintf("meet:%d", round)))[0].Row.ID
		env.AwaitStatus(id, outbox.StatusFailed)
		results := make(chan error, 4)
		for range 2 {
			go func() { _, err := op.Skip(context.Background(), id, operator.Action{}); results <- err }()
			go func() { _, err := op.Dispatch(context.Background(), id, operator.Action{}); results <- err }()
		}
		won := 0
		for range 4 {
			err := <-results
			var state *operator.StateError
			switch {
			case err == nil:
				won++
			case !errors.As(err, &state):
				t.Errorf("round %d: %v", round, err)
			}
		}
		row, _ := env.Row(id)
		if won != 1 || row.Status != outbox.StatusSkipped && row.Status != outbox.StatusDispatched {
			t.Errorf("round %d: %d won, the event is %s", round, won, row.Status)
		}
	}
}
