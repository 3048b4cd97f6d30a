//go:build full

package command_test

import (
	"context"
	"testing"
	"time"

	"jetmesh/saga/command"
)

// docs/reference/benchmarks.md cites the sizes that this test logs. The bounds leave room for a long host name.
func TestStoredSizeOfACommand(t *testing.T) {
	t.Parallel()
	e := sized(t, 1<<20)
	c := keyed("refund-O-1234567")
	c.AggregateID = "O-1234567"
	c.Payload = []byte(`{"order":"O-1234567","cents":1290}`)
	if _, err := e.Enqueue(t.Context(), c); err != nil {
		t.Fatal(err)
	}
	e.execute(quick(), command.OnRaw("payment", "payment.refund", func(context.Context, command.Delivery[[]byte]) error { return nil }))
	id := command.CommandID(c.IdempotencyKey)
	e.await(id, "succeeded", func(c *command.Command) bool { return c.Status == command.StatusSucceeded })
	whole := e.used()
	e.resize(0.6)
	e.run("sweeper", command.Sweeper{Mesh: e.m, Interval: 10 * time.Millisecond, Logger: e.log}.Run)
	e.await(id, "trimmed", func(c *command.Command) bool { return c.Digest != "" })
	reduced := e.used()
	t.Logf("a finished command takes %d bytes, a reduced one %d", whole, reduced)
	if whole > 1500 || reduced > 400 {
		t.Errorf("got %d and %d bytes, want at most 1500 and 400", whole, reduced)
	}
}
