package topology

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine/bus"
	"jetmesh/internal/engine/check"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/message/bounds"
	"jetmesh/internal/natsx/natsconn"
	"jetmesh/internal/webhooks/hookstream"
	"jetmesh/mesh"
)

// ChangeStreams is like [Manager.ApplyTopology], but also applies the replicas and sizes set in t to existing streams.
// sizes maps stream names to bytes and overrides t. If a server limit had lowered a durable's max_ack_pending,
// ChangeStreams raises it as far as is now allowed.
//
// It never deletes messages: it refuses to shrink a stream that would then be over 80% full. It needs the admin role.
func (m *Manager) ChangeStreams(ctx context.Context, t mesh.Topology, sizes map[string]int64) ([]meshtype.StreamState, error) {
	wanted := map[string]jetstream.StreamConfig{}
	for _, cfg := range requiredStreams(t, m.bus.Names) {
		cfg.MaxBytes = cmp.Or(sizes[cfg.Name], cfg.MaxBytes)
		wanted[cfg.Name] = cfg
	}
	for name, size := range sizes {
		if _, ok := wanted[name]; !ok {
			return nil, check.Errorf("size", "names no stream of the mesh: %q is not one of %s", bounds.Clip(name, 60), strings.Join(slices.Sorted(maps.Keys(wanted)), ", "))
		}
		if size <= 0 {
			return nil, check.Errorf("size", "of %s must be a positive number of bytes, not %d", name, size)
		}
	}
	states, err := m.applyStreams(ctx, t, mesh.RoleAdmin)
	if len(states) == 0 {
		return nil, err
	}
	var errs []error
	for i := range states {
		st := &states[i]
		if st.State != meshtype.StreamFailed {
			var changes []string
			st.Err = m.bus.AwaitCluster(ctx, func() (err error) {
				changes, err = m.changeStream(ctx, wanted[st.Stream])
				return err
			})
			switch {
			case errors.As(st.Err, new(*meshtype.TopologyError)):
				st.State = meshtype.StreamDiffers
			case st.Err != nil:
				st.State = meshtype.StreamFailed
			case len(changes) > 0:
				st.State = meshtype.StreamChanged
				st.Note = strings.Join(changes, "; ")
			case st.State == meshtype.StreamDiffers: // the stream differed from t, but sizes overrides t
				st.State = meshtype.StreamExists
			}
		}
		errs = append(errs, st.Err)
	}
	if err := errors.Join(errs...); err != nil {
		return states, err
	}
	return states, m.upgrade(ctx) // it may have failed before the changes
}

// changeStream applies want's replicas and size. It refuses a stream that differs in other settings.
func (m *Manager) changeStream(ctx context.Context, want jetstream.StreamConfig) (changes []string, err error) {
	stream, err := m.bus.JS.Stream(ctx, want.Name)
	if err != nil {
		return nil, fmt.Errorf("mesh: look up stream %s: %w", want.Name, err)
	}
	got, used := stream.CachedInfo().Config, int64(stream.CachedInfo().State.Bytes)
	replicas, size := cmp.Or(want.Replicas, got.Replicas), cmp.Or(want.MaxBytes, got.MaxBytes)
	metadata := WithGivenReplicas(m.bus.Names, got, want.Replicas)
	want.Replicas, want.MaxBytes = 0, 0
	depth := got.MaxMsgsPerSubject
	if want.Name == hookstream.Of(m.bus.Names).Queues() {
		depth = cmp.Or(want.MaxMsgsPerSubject, depth)
		want.MaxMsgsPerSubject = 0
	}
	if err := m.compareOwnStream(want, got); err != nil {
		return nil, err
	}
	if size > 0 && (size < got.MaxBytes || got.MaxBytes <= 0) && used > size/5*4 {
		return nil, fmt.Errorf("mesh: a size of %d bytes could delete messages: %s needs at least %d", size, want.Name, (used/4+1)*5)
	}
	if depth != got.MaxMsgsPerSubject {
		queues, err := m.bus.JS.CountSubjects(ctx, want.Name, ">")
		if err != nil {
			return nil, err
		}
		for _, waiting := range queues.State.Subjects {
			if int64(waiting) > depth {
				return nil, fmt.Errorf("mesh: a depth of %d would delete waiting events: a queue of %s holds %d", depth, want.Name, waiting)
			}
		}
		changes = append(changes, fmt.Sprintf("max_msgs_per_subject from %d to %d", got.MaxMsgsPerSubject, depth))
	}
	if replicas > got.Replicas && !m.bus.MayBeClustered() { // NATS 2.12 would accept the number, and keep one copy
		return nil, fmt.Errorf("mesh: change stream %s: %w", want.Name, bus.ErrStandalone)
	}
	if replicas != got.Replicas {
		changes = append(changes, fmt.Sprintf("num_replicas from %d to %d", got.Replicas, replicas))
	}
	if size != got.MaxBytes {
		changes = append(changes, fmt.Sprintf("max_bytes from %d to %d", got.MaxBytes, size))
	}
	// Update the durables before the stream: they do not answer while they get new replicas.
	if want.Name == m.bus.Names.EventsStream() {
		raised, err := m.raiseAckPending(ctx, stream)
		if err != nil {
			return nil, err
		}
		if raised > 0 {
			changes = append(changes, fmt.Sprintf("max_ack_pending of %d durables raised", raised))
		}
	}
	if replicas == got.Replicas && size == got.MaxBytes && depth == got.MaxMsgsPerSubject {
		return changes, nil
	}
	err = m.bus.JS.SetStreamFields(ctx, want.Name, map[string]any{"num_replicas": replicas, "max_bytes": size, "max_msgs_per_subject": depth, "metadata": metadata})
	if denied, ok := errors.AsType[*mesh.PermissionError](err); ok && want.Name == m.bus.Names.AuditStream() {
		return nil, fmt.Errorf("mesh: no role may change the audit log: allow this user %s for one run", denied.Subject)
	}
	if err != nil {
		return nil, fmt.Errorf("mesh: change stream %s: %w", want.Name, bus.ExplainPlacement(err))
	}
	return changes, nil
}

// raiseAckPending retries the wanted max_ack_pending on durables where a server limit had lowered it.
func (m *Manager) raiseAckPending(ctx context.Context, events jetstream.Stream) (raised int, err error) {
	durables, _, err := m.bus.JS.Durables(ctx, m.bus.Names.EventsStream())
	for _, d := range durables {
		cfg := d.Config
		cfg.MaxAckPending = natsconn.WantedAckPending(cfg)
		if cfg.MaxAckPending == d.Config.MaxAckPending {
			continue
		}
		c, err := natsconn.PutWithinAckLimit(ctx, cfg, events.UpdateConsumer)
		if err != nil {
			return raised, fmt.Errorf("mesh: raise max_ack_pending of durable %s: %w", d.Name, err)
		}
		if c.CachedInfo().Config.MaxAckPending > d.Config.MaxAckPending {
			raised++
		}
	}
	return raised, err
}
