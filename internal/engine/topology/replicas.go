package topology

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine/bus"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/natsx/kv"
	"jetmesh/internal/natsx/natsconn"
	"jetmesh/internal/retry"
	"jetmesh/mesh"
)

// SafeReplicas is the number of replicas with which a stream outlives the loss of a server.
const SafeReplicas = 3

// replicasKey is the entry of the versioned stream's metadata that has the number of replicas that an operator last
// gave. NATS itself stores the same 1 for a choice and for the default.
const replicasKey = "jetmesh.replicas"

// WithGivenReplicas returns a stream's metadata with the number of replicas that an operator has given, if that belongs
// there. 0 means that none was given.
func WithGivenReplicas(n mesh.Names, cfg jetstream.StreamConfig, replicas int) map[string]string {
	if replicas == 0 || cfg.Name != kv.Stream(n.FloorsBucket()) {
		return cfg.Metadata
	}
	all := map[string]string{}
	maps.Copy(all, cfg.Metadata)
	all[replicasKey] = strconv.Itoa(replicas)
	return all
}

// OneReplicaChosen reports whether an operator has asked for one replica of a mesh's streams.
func OneReplicaChosen(streams []*jetstream.StreamInfo) bool {
	return slices.ContainsFunc(streams, func(s *jetstream.StreamInfo) bool { return s.Config.Metadata[replicasKey] == "1" })
}

// Unreplicated returns the streams that lie in a cluster and have fewer than [SafeReplicas].
func Unreplicated(streams []*jetstream.StreamInfo) []*jetstream.StreamInfo {
	return slices.DeleteFunc(slices.Clone(streams), func(s *jetstream.StreamInfo) bool {
		return s.Cluster == nil || !isCluster(s.Cluster.Name, s.Cluster.Leader) || s.Config.Replicas >= SafeReplicas
	})
}

// isCluster reports whether a server's cluster is real. A lone leaf node gives its own name as the cluster's.
func isCluster(cluster, server string) bool { return cluster != "" && cluster != server }

// storeGivenReplicas keeps the operator's number, so that [Manager.Replicate] leaves the streams alone.
func (m *Manager) storeGivenReplicas(ctx context.Context, got jetstream.StreamConfig, replicas int) error {
	metadata := WithGivenReplicas(m.bus.Names, got, replicas)
	if maps.Equal(metadata, got.Metadata) {
		return nil
	}
	err := m.bus.JS.SetStreamFields(ctx, got.Name, map[string]any{"metadata": metadata})
	if _, sizeless := natsconn.RefusedWith(err, codeMaxBytesRequired); err != nil && !sizeless { // see [Manager.upgrade]
		return fmt.Errorf("mesh: store the number of replicas in stream %s: %w", got.Name, err)
	}
	return nil
}

// newReplicas returns the number of replicas that a missing stream gets: that of t, or else of the mesh's first stream
// that exists. A new mesh gets three in a cluster, unless the account allows only one.
func (m *Manager) newReplicas(ctx context.Context, t mesh.Topology) (int, error) {
	if t.Replicas != 0 {
		return t.Replicas, nil
	}
	for _, cfg := range m.streamsOfUser(ctx, t) {
		s, err := m.bus.JS.Stream(ctx, cfg.Name)
		if err == nil {
			return s.CachedInfo().Config.Replicas, nil
		}
		if !errors.Is(err, jetstream.ErrStreamNotFound) {
			return 0, err
		}
	}
	account, err := m.bus.JS.AccountInfo(ctx)
	if err != nil {
		return 0, err
	}
	_, _, one := natsconn.TierOf(account, 1)
	_, _, three := natsconn.TierOf(account, SafeReplicas)
	switch {
	case three && !one:
		return SafeReplicas, nil
	case !three || !m.bus.MayBeClustered():
		return 1, nil
	case m.roomFor(ctx, account, t, SafeReplicas) != nil && m.roomFor(ctx, account, t, 1) == nil:
		return 1, nil
	}
	return SafeReplicas, nil
}

// ReplicasOfCopies returns the number of replicas for copies of another system's streams in this one, or 0 if they keep
// their number. A restore cannot be tried with two numbers, so only a cluster that this process is connected to counts.
func (m *Manager) ReplicasOfCopies(ctx context.Context, originals []*jetstream.StreamInfo) (int, error) {
	if !isCluster(m.bus.Conn.ConnectedClusterName(), m.bus.Conn.ConnectedServerName()) || m.bus.AcrossLink() || OneReplicaChosen(originals) {
		return 0, nil
	}
	events, err := m.bus.JS.Stream(ctx, m.bus.Names.EventsStream())
	if err == nil { // of an interrupted copy
		return events.CachedInfo().Config.Replicas, nil
	}
	if !errors.Is(err, jetstream.ErrStreamNotFound) {
		return 0, fmt.Errorf("mesh: look up stream %s: %w", m.bus.Names.EventsStream(), err)
	}
	account, err := m.bus.JS.AccountInfo(ctx)
	if err != nil {
		return 0, fmt.Errorf("mesh: ask for JetStream's limits: %w", err)
	}
	if len(account.Tiers) == 0 { // roomToReplicate expects the first replica to be reserved
		account.ReservedStore += uint64(sizeOf(originals))
	}
	if roomToReplicate(account, originals, originals) != nil {
		return 0, nil
	}
	return SafeReplicas, nil
}

// A Replication is what [Manager.Replicate] would do.
type Replication struct {
	Streams  []*jetstream.StreamInfo // lack replicas, and were never given a number; the events stream comes first
	Obstacle error                   // why the account cannot have three replicas of them
}

// PlanReplication returns the existing streams that are to get three replicas.
func (m *Manager) PlanReplication(ctx context.Context) (Replication, error) {
	if !m.bus.MayBeClustered() {
		return Replication{}, nil
	}
	all, err := m.Streams(ctx)
	few := Unreplicated(all)
	if err != nil || len(few) == 0 || OneReplicaChosen(all) {
		return Replication{}, err
	}
	account, err := m.bus.JS.AccountInfo(ctx)
	if err != nil {
		return Replication{}, fmt.Errorf("mesh: ask for JetStream's limits: %w", err)
	}
	return Replication{few, roomToReplicate(account, all, few)}, nil
}

// Replicate gives three replicas to the streams in a cluster that were never given a number. It returns a state for
// each stream that it has changed, and a note where NATS refuses. A refusal is no error, since the mesh works as it is.
func (m *Manager) Replicate(ctx context.Context) (states []meshtype.StreamState, err error) {
	var plan Replication
	err = m.bus.AwaitCluster(ctx, func() (err error) {
		plan, err = m.PlanReplication(ctx)
		return err
	})
	if err != nil {
		return nil, err
	}
	for i, s := range plan.Streams {
		refusal := plan.Obstacle
		if refusal == nil {
			err = m.bus.AwaitCluster(ctx, func() (err error) {
				refusal, err = m.replicate(ctx, s.Config)
				return err
			})
		}
		if err != nil {
			return states, fmt.Errorf("mesh: replicate stream %s: %w", s.Config.Name, err)
		}
		st := meshtype.StreamState{Stream: s.Config.Name, State: meshtype.StreamExists}
		switch denied, isDenied := errors.AsType[*mesh.PermissionError](refusal); {
		case refusal == nil:
			st.State = meshtype.StreamChanged
			st.Note = fmt.Sprintf("num_replicas from %d to %d", s.Config.Replicas, SafeReplicas)
		case errors.Is(refusal, bus.ErrStandalone):
			return nil, nil
		case isDenied:
			st.Note = fmt.Sprintf("lacks replicas: allow this user %s for one run", denied.Subject)
		default:
			st.Note = fmt.Sprintf("%d streams lack replicas, so the loss of one server can stop all events: %v. To keep one replica, add --replicas 1", len(plan.Streams)-i, refusal)
			return append(states, st), nil
		}
		states = append(states, st)
	}
	m.awaitCopies(ctx, states)
	return states, nil
}

// copyWait is how long [Manager.Replicate] waits for NATS to copy the durables.
const copyWait = time.Minute

// awaitCopies waits for the durables of the changed streams. NATS copies them after their stream, and until then the loss
// of one server can stop a subscriber.
func (m *Manager) awaitCopies(ctx context.Context, states []meshtype.StreamState) {
	ctx, cancel := context.WithTimeout(ctx, copyWait)
	defer cancel()
	for i := range states {
		st := &states[i]
		if st.State != meshtype.StreamChanged || st.Stream != m.bus.Names.EventsStream() && st.Stream != m.bus.Names.OutcomesStream() {
			continue
		}
		for b := retry.Start(100*time.Millisecond, time.Second); !m.hasCopiedDurables(ctx, st.Stream); b.Wait(ctx) {
			if ctx.Err() != nil {
				st.Note += "; NATS is still copying its durables, so stop no server yet"
				break
			}
		}
	}
}

func (m *Manager) hasCopiedDurables(ctx context.Context, stream string) bool {
	durables, unanswered, err := m.bus.JS.Durables(ctx, stream)
	isBehind := func(follower *jetstream.PeerInfo) bool { return !follower.Current }
	lacksCopies := func(d *jetstream.ConsumerInfo) bool {
		return d.Config.Durable != "" && (d.Cluster == nil || len(d.Cluster.Replicas) < SafeReplicas-1 || slices.ContainsFunc(d.Cluster.Replicas, isBehind))
	}
	return err == nil && len(unanswered) == 0 && !slices.ContainsFunc(durables, lacksCopies)
}

// replicate gives one stream three replicas, or returns NATS's refusal.
func (m *Manager) replicate(ctx context.Context, cfg jetstream.StreamConfig) (refusal, err error) {
	// A lone server of NATS 2.12 would accept the change, and keep one copy. But it refuses the number in a creation.
	cfg.Replicas = SafeReplicas
	if _, err := m.bus.JS.CreateStream(ctx, cfg); isStandalone(err) {
		return bus.ErrStandalone, nil
	}
	err = m.bus.JS.SetStreamFields(ctx, cfg.Name, map[string]any{"num_replicas": SafeReplicas})
	refused := errors.As(err, new(*jetstream.APIError)) && (bus.CannotPlace(err) || !bus.Unreachable(err))
	if refused || errors.As(err, new(*mesh.PermissionError)) {
		return bus.ExplainPlacement(err), nil
	}
	return nil, err
}

func isStandalone(err error) bool { return errors.Is(bus.ExplainPlacement(err), bus.ErrStandalone) }

// worksWithout reports whether a process of this role can ignore the failed lookup of a stream. No event needs the audit
// log, which may be the one stream without replicas, because no role may change it. An admin must create a missing log,
// and so needs NATS's word that it exists.
func (m *Manager) worksWithout(r mesh.Role, stream string, err error) bool {
	return stream == m.bus.Names.AuditStream() && (bus.StreamOffline(err) || r != mesh.RoleAdmin && bus.Unreachable(err))
}
