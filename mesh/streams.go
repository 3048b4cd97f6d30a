package mesh

import (
	"context"

	"github.com/nats-io/nats.go/jetstream"
)

// ApplyTopology creates missing streams and buckets and verifies the existing ones. It reports all differences at once,
// each as a [TopologyError]. Many processes may call it at once. It waits up to 30 seconds for a cluster to form or elect a leader.
//
// In the admin role it also sets a stream's unset consumer limit, and upgrades what an old release has stored. It
// refuses that upgrade while handlers of such a release run.
func (m *Mesh) ApplyTopology(ctx context.Context, t Topology) error {
	_, err := m.topology.ApplyTopology(ctx, t)
	return err
}

// ChangeStreams is like [Mesh.ApplyTopology], but also applies the replicas and sizes set in t to existing streams.
// sizes maps stream names to bytes and overrides t. If a server limit had lowered a durable's max_ack_pending,
// ChangeStreams raises it as far as is now allowed.
//
// It never deletes messages: it refuses to shrink a stream that would then be over 80% full. It needs the admin role.
func (m *Mesh) ChangeStreams(ctx context.Context, t Topology, sizes map[string]int64) ([]StreamState, error) {
	return m.topology.ChangeStreams(ctx, t, sizes)
}

// VerifyTopology reports missing or differing streams, and changes nothing.
func (m *Mesh) VerifyTopology(ctx context.Context, t Topology) error {
	return m.topology.VerifyTopology(ctx, t)
}

// EnsureTopology verifies that streams and buckets have the configuration that a relay needs,
// ignoring their sizes, and creates missing ones if [Config].CreateStreams is set.
func (m *Mesh) EnsureTopology(ctx context.Context) error {
	return m.topology.EnsureTopology(ctx)
}

// CheckServer returns an error if the server is unreachable, is too old, has too small a max_payload, or has no
// JetStream for this account. In a cluster it checks only the connected server.
func (m *Mesh) CheckServer(ctx context.Context) error {
	return m.topology.CheckServer(ctx)
}

// CheckRights returns a [*PermissionError] if the connection's user lacks the main permissions of [Config].Role.
// Partial permissions, such as for some consumers only, pass. The check also passes if Role is unset or the server does
// not report the user's permissions.
func (m *Mesh) CheckRights(ctx context.Context) error {
	return m.topology.CheckRights(ctx)
}

// Streams looks up the mesh's streams, including those of its buckets, with their state and, in a cluster, their
// replicas. It omits streams that do not exist. If it returns an error, the list also omits the streams whose lookup
// failed.
func (m *Mesh) Streams(ctx context.Context) ([]*jetstream.StreamInfo, error) {
	return m.topology.Streams(ctx)
}

// Events opens the events stream. Its CachedInfo has the current state and the server's time.
func (m *Mesh) Events(ctx context.Context) (jetstream.Stream, error) {
	return m.bus.Events(ctx)
}

// Open opens one of the mesh's streams. Its CachedInfo has the current state and the server's time.
func (m *Mesh) Open(ctx context.Context, stream string) (jetstream.Stream, error) {
	return m.bus.Open(ctx, stream)
}
