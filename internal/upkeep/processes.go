package upkeep

import (
	"context"

	"jetmesh/internal/engine/readers"
	"jetmesh/internal/natsx/kv"
	"jetmesh/internal/natsx/roster"
	"jetmesh/internal/private/meshaccess"
	"jetmesh/mesh"
)

func checkpointBucket(m *mesh.Mesh) *kv.Bucket { return kv.Open(m.JetStream(), m.Names.FloorsBucket()) }

// Processes is [roster.List] for a mesh.
func Processes(ctx context.Context, m *mesh.Mesh) ([]roster.Process, error) {
	return roster.List(ctx, checkpointBucket(m), m.Now())
}

// ForgetProcesses is [roster.Forget] for a mesh.
func ForgetProcesses(ctx context.Context, m *mesh.Mesh) error {
	return roster.DeleteStale(ctx, checkpointBucket(m), m.Now())
}

// TidyReaders is [readers.Tidy] for a mesh.
func TidyReaders(ctx context.Context, m *mesh.Mesh) error {
	subs, err := m.Subscriptions(ctx)
	if err != nil {
		return err
	}
	standing, err := meshaccess.Engine(m).Registry.Standing(ctx)
	if err != nil {
		return err
	}
	exists := map[string]bool{}
	for i := range subs {
		exists[subs[i].Name] = exists[subs[i].Name] || standing(&subs[i])
	}
	return readers.Tidy(ctx, checkpointBucket(m), func(name string) bool { return exists[name] }, m.Now())
}
