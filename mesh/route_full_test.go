//go:build full

package mesh_test

import (
	"context"
	"testing"

	"jetmesh/internal/engine/subscribers"
	"jetmesh/mesh"
)

func TestEachKindOfRouteReachesItsHandler(t *testing.T) {
	t.Parallel()
	e := start(t)
	type anything struct{}
	topic, got := mesh.Topic[anything]{Type: e.event("any").Type}, make(chan string, 4)
	batch := func(_ context.Context, b mesh.Batch[anything]) error { got <- b[0].Consumer; return nil }
	e.handle(
		mesh.Handle(topic.For("owner"), func(_ context.Context, d mesh.Delivery[anything]) error { got <- d.Consumer; return nil }),
		mesh.HandleBatch(topic.For("batch-owner"), batch),
		mesh.HandleBatch(topic.Subscriber("batch-subscriber", mesh.FromOldest), batch),
		mesh.Handle(mesh.Topic[[]byte]{Type: topic.Type, Codec: mesh.Raw}.Subscriber("raw-subscriber", mesh.FromOldest), func(_ context.Context, d mesh.Delivery[[]byte]) error { got <- d.Consumer; return nil }),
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
