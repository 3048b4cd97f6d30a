//go:build full

package endpoints_test

import (
	"bytes"
	"context"
	"fmt"
	"strconv"
	"sync/atomic"
	"testing"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/consume"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestHangingDurablesShareOneBudget(t *testing.T) {
	t.Parallel()
	const events, size, budget = 12, 200 << 10, 1 << 20
	for _, ordered := range []bool{false, true} {
		t.Run(fmt.Sprint("ordered ", ordered), func(t *testing.T) {
			t.Parallel()
			env := meshtest.New(t)
			env.Relay(outbox.RelayConfig{})
			m, err := mesh.New(env.NC, mesh.Config{Logger: env.Log})
			if err != nil {
				t.Fatal(err)
			}
			outage, end := context.WithCancel(t.Context())
			defer end()
			var hanging, delivered atomic.Int32
			shared := &consume.Budget{Bytes: budget}
			for _, name := range []string{"hangs", "hangs-too", "well"} {
				s := mesh.Tap(name, mesh.Handle(mesh.RawRoute("webhook", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error {
					if name != "well" {
						hanging.Add(1)
						<-outage.Done()
					}
					delivered.Add(1)
					return nil
				}))
				s.Unordered = !ordered
				m.Handle(engine.Within(s, shared))
			}
			env.Run("taps", engine.Of(m).Run)
			for i := range events {
				e := numbered(i, strconv.Itoa(i), nil)
				e.Payload = bytes.Repeat([]byte("1"), size)
				env.Write(e)
			}
			meshtest.Await(t, "the healthy tap to get all", func() bool { return delivered.Load() == events && hanging.Load() >= 2 })
			// The first tap may request the whole budget before the others have joined it.
			if n := hanging.Load(); n > 2*budget/size {
				t.Errorf("%d payloads are held, want at most %d", n, 2*budget/size)
			}
			end()
			meshtest.Await(t, "all events, and the budget to be free", func() bool { return delivered.Load() == 3*events && shared.Allows(budget-1) })
		})
	}
}
