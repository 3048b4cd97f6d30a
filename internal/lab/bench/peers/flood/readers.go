package main

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/engine"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/webhook"
)

const (
	handlers = 16
	work     = 80 * time.Millisecond
)

func (r *run) startHandlers(ctx context.Context, m *mesh.Mesh) error {
	route := topic.For(consumer)
	if r.published {
		route = topic.Subscriber(consumer, mesh.FromOldest)
	}
	sub := mesh.Handle(route, r.handle)
	if r.transactional {
		box := outbox.New(r.HandlersPool).WithSchema(r.Schemas[0])
		sub = outbox.Handle(box, route, func(ctx context.Context, _ pgx.Tx, d mesh.Delivery[payload]) error { return r.handle(ctx, d) })
	}
	sub.Concurrency = handlers
	if r.hanging > 0 {
		sub.Timeout = r.timeout
	}
	if r.batches {
		sub = mesh.HandleBatch(route, func(_ context.Context, b mesh.Batch[payload]) error {
			for _, d := range b {
				r.arrived(d.Data)
			}
			time.Sleep(work * 10 / 4) // however small the batch is
			return nil
		})
		sub.BatchSize = 10
	}
	sub.Unordered = !r.ordered
	if r.fair {
		sub.FairBy = r.header()
	}
	m.Handle(sub)
	r.Programs.Go(func() error { return engine.Of(m).Run(ctx) })
	return engine.Of(m).WaitStarted(ctx)
}

func (r *run) handle(ctx context.Context, d mesh.Delivery[payload]) error {
	if strings.HasPrefix(d.AggregateID, hangingTenant) {
		r.hangsSince.CompareAndSwap(nil, new(time.Now()))
		<-ctx.Done()
		return ctx.Err()
	}
	r.arrived(d.Data)
	time.Sleep(work)
	return nil
}

// startWebhooks gives each tenant an endpoint. Only that of the flood is slow.
func (r *run) startWebhooks(ctx context.Context, m *mesh.Mesh) error {
	receiver := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
		var p payload
		if err := json.NewDecoder(request.Body).Decode(&p); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		r.arrived(p)
		if p.Quiet == 0 {
			time.Sleep(work)
		}
	}))
	context.AfterFunc(ctx, receiver.Close)
	runner, err := endpoints.NewRunner(endpoints.RunnerConfig{Conn: m.Conn(), Mesh: meshConfig, Client: webhook.ClientConfig{AllowPrivateNetworks: true}})
	if err != nil {
		return err
	}
	r.Programs.Go(func() error { return runner.Run(ctx) })
	tenants := []string{busyTenant(0)}
	for n := range quietTenants {
		tenants = append(tenants, quietTenant(n))
	}
	registry := endpoints.NewRegistry(m)
	for _, tenant := range tenants {
		e := endpoints.Endpoint{
			Name: tenant, Consumers: []string{consumer}, Types: []string{topic.Type},
			Settings: webhook.Endpoint{URL: receiver.URL, Concurrency: handlers, Secrets: []webhook.Secret{{Value: "the secret of a benchmark's tenant"}}},
		}
		if r.fair {
			e.Tenant = tenant
		} else {
			e.Match = map[string]string{r.header(): tenant}
		}
		if e, err = registry.Create(ctx, e, "flood"); err != nil {
			return err
		}
		if err := registry.Place(ctx, &e); err != nil {
			return err
		}
	}
	return nil
}
