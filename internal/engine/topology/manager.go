package topology

import (
	"cmp"
	"context"
	"time"

	"jetmesh/internal/engine/bus"
	"jetmesh/mesh"
)

// A Manager creates, compares and changes the streams of one mesh.
type Manager struct {
	Conversion Conversion // the upgrade's work on webhook endpoints, which needs the layers above

	bus           *bus.Bus
	configured    mesh.Topology // a zero size is not compared with the stream
	createStreams bool          // create missing streams at startup
}

// New takes Topology and CreateStreams of mesh.Config.
func New(b *bus.Bus, configured mesh.Topology, createStreams bool) *Manager {
	return &Manager{bus: b, configured: configured, createStreams: createStreams}
}

// withDefaults fills in unset fields, for streams that are to be created.
func withDefaults(t mesh.Topology) mesh.Topology {
	t.Replicas = cmp.Or(t.Replicas, 1)
	t.MaxBytes = cmp.Or(t.MaxBytes, 4<<30)
	t.MaxDeadBytes = cmp.Or(t.MaxDeadBytes, 1<<30)
	t.MaxLedger = cmp.Or(t.MaxLedger, 512<<20)
	t.WebhookQueueBytes = cmp.Or(t.WebhookQueueBytes, min(t.MaxLedger, maxDefaultQueueBytes))
	t.WebhookQueueDepth = cmp.Or(t.WebhookQueueDepth, 10_000)
	t.WebhookFailureBytes = cmp.Or(t.WebhookFailureBytes, min(t.MaxLedger, maxAttemptsBytes))
	t.DedupeWindow = cmp.Or(t.DedupeWindow, 2*time.Minute)
	t.AuditRetention = cmp.Or(t.AuditRetention, 365*24*time.Hour)
	return t
}

// sizesToCreate is withDefaults for this mesh. Webhook streams that join an existing mesh follow its sizes, which may be
// all that its account allows.
func (m *Manager) sizesToCreate(ctx context.Context, t mesh.Topology) mesh.Topology {
	full := withDefaults(t)
	if s, err := m.bus.JS.Stream(ctx, m.bus.Names.OutcomesStream()); err == nil && t.MaxLedger == 0 { // a later lookup reports the error
		t.MaxLedger = max(s.CachedInfo().Config.MaxBytes, 0)
		full.WebhookQueueBytes = withDefaults(t).WebhookQueueBytes
		full.WebhookFailureBytes = withDefaults(t).WebhookFailureBytes
	}
	return full
}
