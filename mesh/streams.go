package mesh

import (
	"context"

	"github.com/nats-io/nats.go/jetstream"
)

// ApplyTopology creates the streams and buckets that do not exist and verifies those that
// do; it changes nothing but the limit of consumers, where the admin role finds none. All that differ are reported at once, as [TopologyError]s.
// It is safe to run in many processes at once. A cluster that is not formed yet, or elects a
// leader, it waits out for up to 30 seconds.
func (m *Mesh) ApplyTopology(ctx context.Context, t Topology) error {
	return m.topology.ApplyTopology(ctx, t)
}

// ApplyStreams is [Mesh.ApplyTopology] with a result for each stream. The list is empty where nothing was
// asked for, as of a server without JetStream.
func (m *Mesh) ApplyStreams(ctx context.Context, t Topology) ([]StreamState, error) {
	return m.topology.ApplyStreams(ctx, t)
}

// ChangeStreams is [Mesh.ApplyStreams] that also gives existing streams the replicas and sizes that t sets. sizes holds bytes by
// the name of a stream, and wins over t. Durables whose max_ack_pending a limit has lowered get as much as is allowed now.
//
// It deletes nothing: a smaller size of which the stream's messages fill more than four fifths is refused. It needs the admin role.
func (m *Mesh) ChangeStreams(ctx context.Context, t Topology, sizes map[string]int64) ([]StreamState, error) {
	return m.topology.ChangeStreams(ctx, t, sizes)
}

// ApplyWebhookStreams creates the streams by which a mesh serves more than 200 webhook endpoints, with as many replicas as its events have,
// or changes their sizes and replicas. Call it after [Mesh.ApplyTopology]. Endpoints then move to queues, which the first release does not deliver.
func (m *Mesh) ApplyWebhookStreams(ctx context.Context, sizes WebhookStreams) (states []StreamState, err error) {
	return m.topology.ApplyWebhookStreams(ctx, sizes)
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

// CheckServer returns an error when the server cannot be reached, is too old for a mesh, allows too little, or has no
// JetStream for this account. Of a cluster it knows the server to which the connection goes.
func (m *Mesh) CheckServer(ctx context.Context) error {
	return m.topology.CheckServer(ctx)
}

// CheckRights returns a [*PermissionError] if the connection's user cannot do the main work of [Config].Role. A user who may do a
// part of it, as for some consumers only, passes. So does every user if Role is not set, or the server does not tell its rights.
func (m *Mesh) CheckRights(ctx context.Context) error {
	return m.topology.CheckRights(ctx)
}

// Streams looks up the mesh's streams and the streams of its buckets, with their state and, in a cluster, their
// replicas. Those that do not exist are missing; with an error, so are those that could not be looked up.
func (m *Mesh) Streams(ctx context.Context) ([]*jetstream.StreamInfo, error) {
	return m.topology.Streams(ctx)
}

// Events opens the events stream, with its state and the server's time of now.
func (m *Mesh) Events(ctx context.Context) (jetstream.Stream, error) {
	return m.bus.Events(ctx)
}

// Open opens one of the mesh's streams, with its state and the server's time of now.
func (m *Mesh) Open(ctx context.Context, stream string) (jetstream.Stream, error) {
	return m.bus.Open(ctx, stream)
}
