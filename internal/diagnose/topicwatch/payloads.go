package topicwatch

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine/outboxname"
	"jetmesh/internal/natsx/kv"
	"jetmesh/internal/natsx/roster"
	"jetmesh/internal/private/outboxaccess"
	"jetmesh/internal/upkeep"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// RegisteredWithin is how long a running admin server may take to renew its registration.
const RegisteredWithin = 90 * time.Second

// OlderProcesses names the running processes from before 0.8, which cannot read a payload that is kept once. It sees the
// outbox's active relay, and the mesh's processes that run handlers. See also [HasOlderAdminServer].
func OlderProcesses(ctx context.Context, m *mesh.Mesh, source string, lease outbox.LeaseState) (names []string, err error) {
	durable, err := m.JetStream().Consumer(ctx, m.Names.OutcomesStream(), m.Names.OutcomesDurable(source))
	if err != nil && !errors.Is(err, jetstream.ErrConsumerNotFound) {
		return nil, fmt.Errorf("look up the relay's release: %w", err)
	}
	if err == nil && lease.Held() {
		if r := outboxaccess.Private.RecordedOutbox(durable.CachedInfo().Config.Metadata); r.Epoch == lease.Epoch && !r.SharesPayloads {
			names = append(names, "the relay "+lease.Holder)
		}
	}
	processes, err := upkeep.Processes(ctx, m)
	if err != nil {
		return nil, fmt.Errorf("list the mesh's processes: %w", err)
	}
	for _, p := range processes {
		if p.ReadsSharedPayloads || m.Now().Sub(p.SeenAt) > roster.GoneAfter {
			continue
		}
		name := "process " + p.Instance
		if p.Service != "" {
			name += " of " + p.Service
		}
		names = append(names, name)
	}
	return names, nil
}

// HasOlderAdminServer reports whether a server from before 0.8 has lately registered the outbox. It needs the NATS user
// admin.
func HasOlderAdminServer(ctx context.Context, m *mesh.Mesh, source string) (bool, error) {
	var r struct {
		outboxname.Abilities
		SeenAt time.Time `json:"seenAt"`
	}
	_, _, err := kv.Open(m.JetStream(), m.Names.AdminBucket()).Load(ctx, outboxname.RegistrationKey+source, &r)
	if err != nil {
		return false, fmt.Errorf("look up the admin server's release: %w", err)
	}
	return !r.ReadsSharedPayloads && m.Now().Sub(r.SeenAt) < RegisteredWithin, nil
}
