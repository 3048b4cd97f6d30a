//go:build full

package service_test

import (
	"context"
	"testing"

	"jetmesh/mesh"
	"jetmesh/outbox/service"
)

func TestServiceRunsItsMiddlewareOnceAndOutsideThatOfItsMesh(t *testing.T) {
	t.Parallel()
	env, cfg := withRoles(t)
	adding := func(text string) []mesh.Middleware {
		return []mesh.Middleware{func(ctx context.Context, _ mesh.Delivery[[]byte], next func(context.Context) error) error {
			return next(mesh.WithHeader(ctx, "path", mesh.Header(ctx, "path")+text))
		}}
	}
	paths := make(chan string, 10)
	cfg.Middleware = adding("service ")
	cfg.Mesh.Middleware = adding("mesh")
	cfg.Subscriptions = orders(func(ctx context.Context) error { paths <- mesh.Header(ctx, "path"); return nil })
	env.Write(mesh.Event{Consumer: "orders", Type: "placed", AggregateType: "order", AggregateID: "1", Payload: []byte("1")})
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() { ended <- service.Run(ctx, cfg) }()
	defer stop()
	select {
	case err := <-ended:
		t.Fatalf("Run returned %v", err)
	case path := <-paths:
		if path != "service mesh" {
			t.Errorf("the handler ran inside %q", path)
		}
	}
	stop()
	if err := <-ended; err != nil {
		t.Error(err)
	}
}
