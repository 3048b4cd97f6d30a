//go:build full

package mesh_test

import (
	"context"
	"errors"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine/subscribers"
	"jetmesh/mesh"
)

func TestDeprecatedConstructorsKeepTheirRoutes(t *testing.T) {
	t.Parallel()
	e := start(t)
	type anything struct{}
	topic, got := mesh.Topic[anything]{Type: e.event("any").Type}, make(chan string, 4)
	batch := func(_ context.Context, b mesh.Batch[anything]) error { got <- b[0].Consumer; return nil }
	e.handle(
		mesh.OnTopic("owner", topic, func(_ context.Context, d mesh.Delivery[anything]) error { got <- d.Consumer; return nil }),
		mesh.OnTopicBatch("batch-owner", topic, batch),
		mesh.SubscribeBatch("batch-subscriber", topic, mesh.FromOldest, batch),
		mesh.SubscribeRaw("raw-subscriber", topic.Type, mesh.FromOldest, func(_ context.Context, d mesh.Delivery[[]byte]) error { got <- d.Consumer; return nil }),
	)
	for _, consumer := range []string{"owner", "batch-owner", "batch-subscriber", "raw-subscriber"} {
		e.awaitSettled(consumer, e.publish(e.event(consumer)))
		if len(got) != 1 || <-got != consumer {
			t.Errorf("the handler of %s did not run once", consumer)
		}
	}
	await(t, "only the two subscribers to register", func() bool {
		all, err := subscribers.Open(e.js, e.Names).All(t.Context())
		return err == nil && len(all) == 2
	})
}

func TestDeprecatedHelpersOfBuckets(t *testing.T) {
	t.Parallel()
	e, ctx := start(t), t.Context()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	bucket, err := e.js.CreateKeyValue(ctx, jetstream.KeyValueConfig{Bucket: "own", History: 2})
	check(err)
	_, err = bucket.Create(ctx, "key", []byte("1"))
	check(err)
	if _, err := bucket.Update(ctx, "key", nil, 7); !mesh.IsConflict(err) || mesh.IsConflict(nats.ErrTimeout) {
		t.Errorf("IsConflict is wrong about %v, or about a timeout", err)
	}
	check(bucket.Delete(ctx, "key"))
	reader, err := e.js.CreateConsumer(ctx, "KV_own", jetstream.ConsumerConfig{Name: "reader"})
	check(err)
	for _, want := range []bool{false, true} {
		msg, err := reader.Next()
		check(err)
		if mesh.Deleted(msg) != want {
			t.Errorf("Deleted() is not %v", want)
		}
	}
	mesh.Forget(ctx, e.js, "KV_own", reader)
	if _, err := reader.Info(ctx); !errors.Is(err, jetstream.ErrConsumerNotFound) {
		t.Errorf("after Forget: %v", err)
	}
}
