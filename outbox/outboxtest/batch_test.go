//go:build full

package outboxtest_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/outbox/outboxtest"
)

// With its real BatchWait, each of the ten attempts would wait 10 s for a full batch.
func TestSettleWaitsForBatchesWithoutTheirDelay(t *testing.T) {
	t.Parallel()
	env := outboxtest.New(t, outboxtest.Config{})
	placed, billed := mesh.Topic[int]{Type: "placed", AggregateType: "order"}, mesh.Topic[int]{Type: "billed", AggregateType: "order"}
	sub := outbox.HandleBatch(outbox.New(env.Pool), placed.Subscriber("billing", mesh.FromOldest), func(_ context.Context, tx pgx.Tx, b mesh.Batch[int]) error {
		for _, d := range b {
			_, err := outbox.New(nil).Publish(d.Context(), tx, billed.New(d.AggregateID, d.Data))
			d.Fail(err)
			if d.Data == 0 {
				d.Fail(errors.New("nothing to bill"))
			}
		}
		return nil
	})
	sub.BatchWait = 10 * time.Second
	env.Handle(sub)
	good, bad := outboxtest.Publish(env, placed, "O-1", 21), outboxtest.Publish(env, placed, "O-2", 0)
	env.Settle()
	env.RequireHandled(env.Copy(good, "billing"))
	env.RequireExhausted(env.Copy(bad, "billing"), "nothing to bill")
	env.RequirePublished(1, billed.Type)
}
