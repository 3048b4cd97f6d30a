package upkeep

import (
	"context"
	"slices"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/readers"
	"jetmesh/internal/flows/flowstate"
	"jetmesh/internal/natsx/kv"
	"jetmesh/internal/natsx/roster"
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
	subs, err := engine.Of(m).Registry.Subscriptions(ctx)
	if err != nil {
		return err
	}
	standing, err := engine.Of(m).Registry.Standing(ctx)
	if err != nil {
		return err
	}
	exists := map[string]bool{}
	for i := range subs {
		exists[subs[i].Name] = exists[subs[i].Name] || standing(&subs[i])
	}
	return readers.Tidy(ctx, checkpointBucket(m), func(name string) bool { return exists[name] }, m.Now())
}

// RunsFlows reports whether a process runs flows under this consumer that need one of the event types, or any if none is
// given. Only the flows' own database knows whether some are open.
func RunsFlows(ctx context.Context, m *mesh.Mesh, consumer string, types ...string) (bool, error) {
	if !flowstate.IsConsumer(consumer) {
		return false, nil
	}
	processes, err := Processes(ctx, m)
	if err != nil || !roster.Handles(processes, consumer, mesh.AnyType) {
		return false, err
	}
	awaits := func(eventType string) bool { return roster.Handles(processes, consumer, eventType) }
	return flowstate.IncludesOwnTypes(types) || slices.ContainsFunc(types, awaits), nil
}
