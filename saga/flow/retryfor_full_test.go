//go:build full

package flow_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/flows/flowstate"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/upkeep"
	"jetmesh/mesh"
	"jetmesh/saga/flow"
)

func TestDoneOutlastsANight(t *testing.T) {
	w, def := newWorld(t), define(chargeStep)
	var mended atomic.Bool
	orders := w.runner(def)
	orders.Done = func(_ context.Context, _ pgx.Tx, f flow.Flow[order]) error {
		switch {
		case f.ID == "hopeless":
			return mesh.Permanent(errors.New("no such account"))
		case !mended.Load():
			return errors.New("503")
		}
		return nil
	}
	w.Handle(append(w.participants(), orders.Subscription())...)
	const night = 200 // attempts
	for _, id := range []string{"A", "hopeless"} {
		w.start(def, id, "book")
		w.await(id, "running charge code_failed")
		w.exec(`update mesh.flow set progress = (progress::jsonb || jsonb_build_object('attempts', $2::int, 'failingSince', now() - interval '16 hours'))::json
			where aggregate_id = $1`, id, night)
		w.fire(id)
		meshtest.Await(t, "another attempt", func() bool { return w.row(id).Attempts > night })
	}
	if state := w.row("hopeless").State; state != flowstate.Dead {
		t.Errorf("after a permanent error the flow is %s, want dead", state)
	}
	mended.Store(true)
	w.fire("A")
	w.await("A", "done")
}

// The runner postpones what fails, but a callback that ignores its context fails the attempt.
func TestRunnerRetriesItsEventsThroughANight(t *testing.T) {
	w := newWorld(t)
	m, _ := w.Handle(w.runner(define(shippedStep)).Subscription())
	meshtest.Await(t, "the runner to report its RetryFor", func() bool {
		processes, err := upkeep.Processes(t.Context(), m)
		w.check(err)
		return len(processes) == 1 && processes[0].Subscription("flow-order").RetryFor == 23*time.Hour
	})
}
