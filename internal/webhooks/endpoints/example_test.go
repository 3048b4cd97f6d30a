package endpoints_test

import (
	"context"
	"os"

	"github.com/nats-io/nats.go"

	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/mesh"
	"jetmesh/webhook"
)

// What `jetmesh webhooks create` and the role webhook of `jetmesh serve` do, in programs of one's own.
func Example() {
	create := func(ctx context.Context, m *mesh.Mesh) error { // connected as admin
		_, err := endpoints.NewRegistry(m).Create(ctx, endpoints.Endpoint{
			Name: "acme", Consumers: []string{"orders"}, Types: []string{"order.*"},
			Settings: webhook.Endpoint{URL: "https://hooks.acme.example/in", Secrets: []webhook.Secret{{Value: os.Getenv("ACME_SECRET")}}},
		}, "ann")
		return err
	}
	deliver := func(ctx context.Context, nc *nats.Conn) error { // as webhook
		r, err := endpoints.NewRunner(endpoints.RunnerConfig{Conn: nc})
		if err != nil {
			return err
		}
		return r.Run(ctx)
	}
	_ = create
	_ = deliver
}
