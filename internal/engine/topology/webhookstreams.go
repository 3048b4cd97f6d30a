package topology

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/rs/zerolog"

	"jetmesh/internal/engine/check"
	"jetmesh/internal/natsx/hookstream"
	"jetmesh/mesh/meshtype"
)

const defaultQueueDepth = 10_000

// ApplyWebhookStreams creates or resizes the streams needed for more than 200 webhook endpoints. See
// mesh.Mesh.ApplyWebhookStreams.
func (m *Manager) ApplyWebhookStreams(ctx context.Context, sizes meshtype.WebhookStreams) (states []meshtype.StreamState, err error) {
	if sizes.QueueBytes < 0 || sizes.FailureBytes < 0 || sizes.QueueDepth < 0 || sizes.QueueDepth == 1 {
		return nil, check.Errorf("sizes", "of the webhook streams must be positive, and the depth of a queue at least 2")
	}
	err = m.bus.AwaitCluster(ctx, func() error {
		events, err := m.bus.Events(ctx)
		if err != nil {
			return err
		}
		replicas, n := events.CachedInfo().Config.Replicas, hookstream.Of(m.bus.Names)
		queues := !sizes.NoNewQueues
		if !queues {
			if queues, err = hookstream.Usable(ctx, m.bus.JS, n.Queues()); err != nil {
				return err
			}
		}
		states = nil
		if queues {
			states = append(states, m.applyOptional(ctx, sizes.QueueBytes, sizes.QueueDepth, jetstream.StreamConfig{
				Name: n.Queues(), Subjects: []string{n.QueueSubject("*")}, Description: "events that wait for webhook endpoints", Replicas: replicas,
				MaxBytes: 512 << 20, MaxMsgsPerSubject: defaultQueueDepth, Discard: jetstream.DiscardNew, DiscardNewPerSubject: true, Duplicates: events.CachedInfo().Config.Duplicates,
			}))
			err = states[0].Err
		}
		failures := m.applyOptional(ctx, sizes.FailureBytes, 0, jetstream.StreamConfig{
			Name: n.Failures(), Subjects: []string{n.FailureSubject("*")}, Description: "failed requests to webhook endpoints", Replicas: replicas,
			MaxBytes: 128 << 20, MaxMsgsPerSubject: 10_000, MaxAge: 30 * 24 * time.Hour, Discard: jetstream.DiscardOld,
		})
		states = append(states, failures)
		return errors.Join(err, failures.Err)
	})
	return states, err
}

// noRoomErrorCodes lists the error codes with which a server refuses a stream for lack of storage, or because the
// account has too many streams.
var noRoomErrorCodes = []jetstream.ErrorCode{10047, 10027}

func (m *Manager) applyOptional(ctx context.Context, bytes, depth int64, cfg jetstream.StreamConfig) meshtype.StreamState {
	st, replicas := meshtype.StreamState{Stream: cfg.Name, State: meshtype.StreamExists}, cfg.Replicas
	s, err := m.bus.JS.StreamIfAllowed(ctx, cfg.Name)
	if err == nil {
		cfg = s.CachedInfo().Config
	}
	want := cfg
	want.Replicas = replicas
	want.MaxBytes = cmp.Or(bytes, cfg.MaxBytes)
	want.MaxMsgsPerSubject = cmp.Or(depth, cfg.MaxMsgsPerSubject)
	switch {
	case errors.Is(err, nats.ErrPermissionViolation):
		st.State = meshtype.StreamSkipped
		st.Note = "add the rights of `jetmesh topology permissions` to use it"
		return st
	case errors.Is(err, jetstream.ErrStreamNotFound):
		st.State = meshtype.StreamCreated
		_, err = m.createStream(ctx, meshtype.Topology{Replicas: replicas}, jetstream.StreamConfig{MaxBytes: bytes}, want)
		if api := (*jetstream.APIError)(nil); errors.As(err, &api) && slices.Contains(noRoomErrorCodes, api.ErrorCode) && bytes == 0 {
			st.State = meshtype.StreamSkipped
			st.Note = api.Description
			err = nil
		}
	case err != nil, want.MaxBytes == cfg.MaxBytes && want.MaxMsgsPerSubject == cfg.MaxMsgsPerSubject && replicas == cfg.Replicas:
	case cfg.Discard == jetstream.DiscardNew && s.CachedInfo().State.Msgs > 0 && (want.MaxBytes < cfg.MaxBytes || want.MaxMsgsPerSubject < cfg.MaxMsgsPerSubject):
		err = errors.New("a smaller size would drop waiting events: try again when it is empty")
	default:
		st.State = meshtype.StreamChanged
		_, err = m.bus.JS.UpdateStream(ctx, want)
	}
	if err != nil {
		st.State = meshtype.StreamFailed
		st.Err = fmt.Errorf("mesh: apply stream %s: %w", cfg.Name, err)
	}
	return st
}

// optionalStreams looks up the webhook streams that exist and that this user may use.
func (m *Manager) optionalStreams(ctx context.Context) (list []*jetstream.StreamInfo, err error) {
	for _, name := range []string{hookstream.Of(m.bus.Names).Queues(), hookstream.Of(m.bus.Names).Failures()} {
		if !m.bus.JS.Rights(ctx, zerolog.Nop()).AllowsAll(jetstream.DefaultAPIPrefix + "STREAM.INFO." + name) {
			continue
		}
		switch info, err := m.bus.JS.ReplicaState(ctx, name); {
		case err == nil:
			list = append(list, info)
		case !hookstream.IsMissingOrDenied(err):
			return list, fmt.Errorf("mesh: look up stream %s: %w", name, err)
		}
	}
	return list, nil
}
