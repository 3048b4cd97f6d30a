package mesh

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// The two streams here are optional: a mesh that has the NATS permissions of the first release works without them.

// QueuesStream holds the events of every [Queue].
func (n Names) QueuesStream() string { return n.stream("HOOKS") }

// QueueSubject is where the events of a queue wait.
func (n Names) QueueSubject(name string) string {
	return n.prefix + ".hooks." + strings.TrimPrefix(name, QueuePrefix)
}

// FailedAttemptsStream holds the failed requests to webhook endpoints, where successes do not push them out.
func (n Names) FailedAttemptsStream() string { return n.stream("WEBHOOK_FAILURES") }

// FailedAttemptSubject is where a failed request to an endpoint is logged.
func (n Names) FailedAttemptSubject(endpoint string) string {
	return n.prefix + ".webhook-failures." + endpoint
}

// WebhookStreams are the sizes of MESH_HOOKS and MESH_WEBHOOK_FAILURES. Zero means the default, or the size that a stream has already.
type WebhookStreams struct {
	QueueBytes   int64 // of all waiting events; default 512 MiB
	QueueDepth   int64 // waiting events of one endpoint; default 10,000, at least 2
	FailureBytes int64 // of the log of failed requests; default 128 MiB

	// NoNewQueues leaves MESH_HOOKS out unless it exists, so that endpoints keep their durables.
	NoNewQueues bool
}

const queueDepth = 10_000

// StreamSkipped is the state of an optional stream that this user or server cannot make; the note says why.
const StreamSkipped = "skipped"

// ApplyWebhookStreams creates the streams by which a mesh serves more than 200 webhook endpoints, with as many replicas as its events have,
// or changes their sizes and replicas. Call it after [Mesh.ApplyTopology]. Endpoints then move to queues, which the first release does not deliver.
func (m *Mesh) ApplyWebhookStreams(ctx context.Context, sizes WebhookStreams) (states []StreamState, err error) {
	if sizes.QueueBytes < 0 || sizes.FailureBytes < 0 || sizes.QueueDepth < 0 || sizes.QueueDepth == 1 {
		return nil, fieldErrorf("sizes", "of the webhook streams must be positive, and the depth of a queue at least 2")
	}
	err = m.awaitCluster(ctx, func() error {
		events, err := m.Events(ctx)
		if err != nil {
			return err
		}
		replicas, n := events.CachedInfo().Config.Replicas, m.Names
		queues := !sizes.NoNewQueues
		if !queues {
			if queues, err = m.HasStream(ctx, n.QueuesStream()); err != nil {
				return err
			}
		}
		if states = nil; queues {
			states = append(states, m.applyOptional(ctx, sizes.QueueBytes, sizes.QueueDepth, jetstream.StreamConfig{
				Name: n.QueuesStream(), Subjects: []string{n.QueueSubject("*")}, Description: "events that wait for webhook endpoints", Replicas: replicas,
				MaxBytes: 512 << 20, MaxMsgsPerSubject: queueDepth, Discard: jetstream.DiscardNew, DiscardNewPerSubject: true, Duplicates: events.CachedInfo().Config.Duplicates,
			}))
			err = states[0].Err
		}
		failures := m.applyOptional(ctx, sizes.FailureBytes, 0, jetstream.StreamConfig{
			Name: n.FailedAttemptsStream(), Subjects: []string{n.FailedAttemptSubject("*")}, Description: "failed requests to webhook endpoints", Replicas: replicas,
			MaxBytes: 128 << 20, MaxMsgsPerSubject: 10_000, MaxAge: 30 * 24 * time.Hour, Discard: jetstream.DiscardOld,
		})
		states = append(states, failures)
		return errors.Join(err, failures.Err)
	})
	return states, err
}

// Refusals of a stream for lack of storage, and by the account's limit of streams.
var noRoomForStream = []jetstream.ErrorCode{10047, 10027}

func (m *Mesh) applyOptional(ctx context.Context, bytes, depth int64, cfg jetstream.StreamConfig) StreamState {
	st, replicas := StreamState{Stream: cfg.Name, State: StreamExists}, cfg.Replicas
	s, err := m.optionalStream(ctx, cfg.Name)
	if err == nil {
		cfg = s.CachedInfo().Config
	}
	want := cfg
	want.Replicas = replicas
	want.MaxBytes, want.MaxMsgsPerSubject = cmp.Or(bytes, cfg.MaxBytes), cmp.Or(depth, cfg.MaxMsgsPerSubject)
	switch {
	case errors.Is(err, nats.ErrPermissionViolation):
		st.State, st.Note = StreamSkipped, "add the rights of `jetmesh topology permissions` to use it"
		return st
	case errors.Is(err, jetstream.ErrStreamNotFound):
		st.State = StreamCreated
		_, err = m.createStream(ctx, Topology{Replicas: replicas}, jetstream.StreamConfig{MaxBytes: bytes}, want)
		if api := (*jetstream.APIError)(nil); errors.As(err, &api) && slices.Contains(noRoomForStream, api.ErrorCode) && bytes == 0 {
			st.State, st.Note, err = StreamSkipped, api.Description, nil
		}
	case err != nil, want.MaxBytes == cfg.MaxBytes && want.MaxMsgsPerSubject == cfg.MaxMsgsPerSubject && replicas == cfg.Replicas:
	case cfg.Discard == jetstream.DiscardNew && s.CachedInfo().State.Msgs > 0 && (want.MaxBytes < cfg.MaxBytes || want.MaxMsgsPerSubject < cfg.MaxMsgsPerSubject):
		err = errors.New("a smaller size would drop waiting events: try again when it is empty")
	default:
		st.State = StreamChanged
		_, err = m.js.UpdateStream(ctx, want)
	}
	if err != nil {
		st.State, st.Err = StreamFailed, fmt.Errorf("mesh: apply stream %s: %w", cfg.Name, err)
	}
	return st
}

// HasStream reports whether an optional stream exists and this user may use it.
func (m *Mesh) HasStream(ctx context.Context, name string) (bool, error) {
	_, err := m.optionalStream(ctx, name)
	if unusable(err) {
		return false, nil
	}
	return err == nil, err
}

// optionalStream asks for the user's rights first, so that a look leaves no violation in the server's log.
func (m *Mesh) optionalStream(ctx context.Context, name string) (jetstream.Stream, error) {
	if subject := jsAPI + "STREAM.INFO." + name; !m.js.Rights(ctx, m.log).All(subject) {
		return nil, &PermissionError{Subject: subject}
	}
	return m.js.Stream(ctx, name)
}

// optionalStreams looks up those of the two that exist and that this user may use.
func (m *Mesh) optionalStreams(ctx context.Context) (list []*jetstream.StreamInfo, err error) {
	for _, name := range []string{m.Names.QueuesStream(), m.Names.FailedAttemptsStream()} {
		switch s, err := m.optionalStream(ctx, name); {
		case err == nil:
			list = append(list, s.CachedInfo())
		case !unusable(err):
			return list, fmt.Errorf("mesh: look up stream %s: %w", name, err)
		}
	}
	return list, nil
}

func unusable(err error) bool {
	return errors.Is(err, jetstream.ErrStreamNotFound) || errors.Is(err, nats.ErrPermissionViolation)
}

// webhookStreamRights are the subjects that a role publishes to in order to use the two streams.
func (n Names) webhookStreamRights(r Role) []string {
	queues, failed := n.QueuesStream(), n.FailedAttemptsStream()
	rights := []string{n.QueueSubject("*"), n.FailedAttemptSubject("*")}
	switch r {
	case RoleWebhook:
		return append(rights, jsAPI+"STREAM.INFO."+failed, jsAPI+"STREAM.INFO."+queues, jsAPI+"STREAM.MSG.GET."+queues, jsAPI+"STREAM.MSG.DELETE."+queues,
			jsAPI+"CONSUMER.CREATE."+queues+".>", jsAPI+"CONSUMER.INFO."+queues+".*", jsAPI+"CONSUMER.MSG.NEXT."+queues+".*", jsAPI+"CONSUMER.DELETE."+queues+".*")
	case RoleAdmin:
		for _, s := range []string{queues, failed} {
			rights = append(rights, jsAPI+"STREAM.*."+s, jsAPI+"STREAM.MSG.*."+s, jsAPI+"STREAM.LEADER.*."+s,
				jsAPI+"CONSUMER.*."+s, jsAPI+"CONSUMER.*."+s+".>", jsAPI+"CONSUMER.MSG.NEXT."+s+".*")
		}
		return rights
	}
	return nil
}

// Optional reports whether a role can work without this subject of [Names.Permissions].
func (n Names) Optional(subject string) bool {
	return slices.Contains(n.webhookStreamRights(RoleWebhook), subject) || slices.Contains(n.webhookStreamRights(RoleAdmin), subject)
}
