//go:build full

package cli

import (
	"context"
	"slices"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// These are the steps of the manual's section "Roll a deploy back".
func TestRollbackOfAnAddedTopicEndsWithoutAGap(t *testing.T) {
	t.Parallel()
	o, direct := operatedDirectly(t)
	o.Relay(outbox.RelayConfig{})
	placed := mesh.Topic[int]{Type: "order.placed", AggregateType: "order"}
	changed := mesh.Topic[int]{Type: "order.changed", AggregateType: "order"}
	box := outbox.New(o.Pool)
	var mu sync.Mutex
	var handled []int
	deploy := func(topics ...mesh.Topic[int]) (stop func()) {
		var subs []mesh.Subscription
		for _, topic := range topics {
			sub := mesh.Handle(topic.Subscriber("shipping", mesh.FromOldest), func(_ context.Context, d mesh.Delivery[int]) error {
				mu.Lock()
				defer mu.Unlock()
				handled = append(handled, d.Data)
				return nil
			})
			subs = append(subs, sub)
		}
		_, stop = o.Handle(subs...)
		return stop
	}
	publish := func(topic mesh.Topic[int], n int) {
		err := box.InTx(t.Context(), func(ctx context.Context, tx pgx.Tx) error {
			_, err := box.Publish(ctx, tx, topic.New("1", n))
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	await := func(want ...int) {
		t.Helper()
		meshtest.Await(t, "each event to be handled once", func() bool {
			mu.Lock()
			defer mu.Unlock()
			return slices.Equal(slices.Sorted(slices.Values(handled)), want)
		})
	}
	stop := deploy(placed, changed)
	publish(changed, 1)
	await(1)
	o.AwaitCount(outbox.StatusDispatched, 1)
	stop()

	stop = deploy(placed)
	publish(changed, 2)
	publish(placed, 3)
	o.await(`"no_handler"`, "events ls --status retrying -o json")
	o.expect(exitOK, "unsubscribed", "", "topics unsubscribe shipping order.changed"+direct)
	meshtest.Await(t, "the relay to apply the change", func() (applied bool) {
		err := o.Pool.QueryRow(t.Context(), `select exists (select from mesh.topic_subscriber where removed)`).Scan(&applied)
		return err == nil && applied
	})
	o.expect(exitOK, "", "", "events skip --subscriber shipping --type order.changed --status waiting,failing --reason rollback --yes")
	await(1, 3)
	publish(changed, 4)
	publish(placed, 5)
	await(1, 3, 5)
	stop()

	deploy(placed, changed)
	o.expect(exitOK, "", "", "events replay --subscriber shipping --type order.changed --status skipped --yes")
	o.expect(exitOK, "", "", "topics subscribe shipping order.changed --from 1h --any-order"+direct)
	await(1, 2, 3, 4, 5)
	publish(changed, 6)
	await(1, 2, 3, 4, 5, 6)
}
