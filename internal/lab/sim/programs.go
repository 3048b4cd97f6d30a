package sim

import (
	"context"
	"encoding/base64"
	"net/http"
	"time"

	"golang.org/x/sync/errgroup"

	"jetmesh/admin"
	"jetmesh/internal/engine"
	"jetmesh/internal/upkeep"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// These are the programs that every world runs.

func (db *database) runRelay(ctx context.Context, i *instance) error {
	return i.withMesh(ctx, mesh.RoleRelay, func(ctx context.Context, m *mesh.Mesh) error {
		if err := upkeep.AwaitTopology(ctx, m, i.meshConfig(mesh.RoleRelay).Topology); err != nil {
			return err
		}
		s := i.settings
		relay := must(outbox.NewRelay(i.pools[db], m, outbox.RelayConfig{
			PollInterval: s.duration("poll"), Gather: s.duration("gather"), BatchSize: number(s["read"]), MaxLag: number(s["lag"]), ClaimTimeout: s.duration("claim"),
			Retention: s.duration("retention"), InboxRetention: s.inboxRetention(), StreamRetention: s.duration("stream-retention"),
			TopicRetention: s.duration("topic-retention"), Logger: i.log,
		}))
		i.serving.Store(relay.Collector())
		return relay.Run(ctx)
	})
}

func (db *database) runAdmin(ctx context.Context, i *instance) error {
	return i.withMesh(ctx, mesh.RoleAdmin, func(ctx context.Context, m *mesh.Mesh) error {
		if err := upkeep.AwaitTopology(ctx, m, i.meshConfig(mesh.RoleAdmin).Topology); err != nil {
			return err
		}
		a := must(admin.New(admin.Config{
			DB: i.pools[db], Mesh: m, OutboxName: db.name, Hosts: []string{adminHost}, Webhooks: i.webhookClient(), Logger: i.log,
			BackupKey: base64.StdEncoding.EncodeToString([]byte("the key of a mesh that is a play")),
			Login: func(*http.Request) (*admin.User, error) {
				return &admin.User{Name: "operator", Permissions: []string{"*"}}, nil
			},
		}))
		i.serving.Store(a.Handler(""))
		return a.Run(ctx)
	})
}

// runService runs the subscriptions and workers of all features.
func runService(ctx context.Context, i *instance) error {
	i.world.journal.add(func(j *journal) {
		j.launches = append(j.launches, serviceStart{settings: i.settings, began: time.Now()})
	})
	return i.withMesh(ctx, mesh.RoleHandler, func(ctx context.Context, m *mesh.Mesh) error {
		w, began := i.world, time.Now()
		var workers []func(context.Context) error
		for _, f := range w.features {
			if f.subscriptions != nil {
				m.Handle(f.subscriptions(w, i)...)
			}
			if f.workers != nil {
				workers = append(workers, f.workers(w, i, m)...)
			}
		}
		parts, ctx := errgroup.WithContext(ctx)
		for _, work := range append(workers, engine.Of(m).Run) {
			parts.Go(func() error { return work(ctx) })
		}
		if engine.Of(m).WaitStarted(ctx) == nil {
			w.journal.add(func(j *journal) { j.starts = append(j.starts, serviceStart{i.settings, began, time.Now(), i}) })
		}
		return parts.Wait()
	})
}
