package upkeep

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/topology"
	"jetmesh/internal/natsx/natsconn"
	"jetmesh/internal/retry"
	"jetmesh/mesh"
)

// CopyOptions configures [CopyStreams].
type CopyOptions struct {
	Replicas        int                         // replicas of each copy; 0 means 3 on a cluster, otherwise the original's number
	AllowRedelivery bool                        // copy even if durables will deliver acked messages again
	Copied          func(*jetstream.StreamInfo) // called after each stream is copied
}

// A streamState is a stream with its durables.
type streamState struct {
	*jetstream.StreamInfo
	durables      []*jetstream.ConsumerInfo
	givenReplicas int // see [topology.WithGivenReplicas]
}

// CopyStreams copies all streams and buckets of a stopped mesh, with their durables, to another NATS system, using
// server snapshots. After an error or an interruption, a second call keeps the complete copies and replaces the others.
// Both NATS users need the admin role, plus any permissions that a [mesh.PermissionError] names.
func CopyStreams(ctx context.Context, m, to *mesh.Mesh, opts CopyOptions) error {
	if r := opts.Replicas; r != 0 && r != 1 && r != 3 {
		return fieldErrorf("replicas", "must be 1 or 3, not %d", r)
	}
	if m.Conn().ConnectedServerId() == to.Conn().ConnectedServerId() && m.Conn().ConnectedUrl() == to.Conn().ConnectedUrl() {
		return fieldErrorf("target", "is the mesh's current NATS: name the new one")
	}
	streams, err := stoppedStreams(ctx, m)
	if err != nil {
		return err
	}
	if !opts.AllowRedelivery {
		if err := checkRedelivery(ctx, m, streams); err != nil {
			return err
		}
	}
	for _, s := range streams { // refuse before anything is changed
		if _, err := inspectCopy(ctx, to, s); err != nil {
			return err
		}
	}
	replicas := opts.Replicas
	if replicas == 0 {
		if replicas, err = replicasOfCopies(ctx, to, streams); err != nil {
			return err
		}
	}
	for _, s := range streams {
		s.givenReplicas = opts.Replicas
		if err := ensureCopy(ctx, m, to, s, replicas); err != nil {
			return fmt.Errorf("mesh: copy stream %s: %w", s.Config.Name, err)
		}
		opts.Copied(s.StreamInfo)
	}
	return verifyCopy(ctx, m, to, streams)
}

// replicasOfCopies returns the number of replicas for copies that were given none, or 0 for that of the originals.
func replicasOfCopies(ctx context.Context, to *mesh.Mesh, streams []streamState) (int, error) {
	originals := make([]*jetstream.StreamInfo, len(streams))
	for i, s := range streams {
		originals[i] = s.StreamInfo
	}
	return engine.Of(to).Topology.ReplicasOfCopies(ctx, originals)
}

// stoppedStreams lists the mesh's streams. It fails if a process is still pulling from any of them.
func stoppedStreams(ctx context.Context, m *mesh.Mesh) (streams []streamState, err error) {
	infos, err := engine.Of(m).Topology.Streams(ctx)
	if err != nil {
		return nil, err
	}
	if len(infos) == 0 {
		return nil, changeErrorf("there is no stream to copy: check the URL and the prefix")
	}
	for _, info := range infos {
		durables, err := durablesOf(ctx, m, info.Config.Name)
		if err != nil {
			return nil, err
		}
		if i := slices.IndexFunc(durables, hasWaitingPulls); i >= 0 {
			return nil, changeErrorf("a process still reads durable %s of stream %s: stop all handlers, executors and `jetmesh serve` first", durables[i].Name, info.Config.Name)
		}
		streams = append(streams, streamState{StreamInfo: info, durables: durables})
	}
	return streams, nil
}

func hasWaitingPulls(d *jetstream.ConsumerInfo) bool { return d.NumWaiting > 0 }

func durablesOf(ctx context.Context, m *mesh.Mesh, stream string) ([]*jetstream.ConsumerInfo, error) {
	if stream == m.Names.AuditStream() {
		return nil, nil // the audit stream has no durables, and no role may list them
	}
	all, unanswered, err := natsconn.Of(m.JetStream()).Durables(ctx, stream)
	if len(unanswered) > 0 {
		return nil, &meshtype.UnansweredError{Durables: unanswered}
	}
	return slices.DeleteFunc(all, func(d *jetstream.ConsumerInfo) bool { return d.Config.Durable == "" }), err
}

// checkRedelivery returns an error if the copy would make handlers receive messages that they have already acked.
func checkRedelivery(ctx context.Context, m *mesh.Mesh, streams []streamState) error {
	var total uint64
	var each []string
	for _, s := range streams {
		for _, d := range s.durables {
			n, err := engine.Of(m).Registry.RepeatedAfterSnapshot(ctx, d)
			if err != nil {
				return err
			}
			if n > 0 {
				total += n
				each = append(each, fmt.Sprintf("%s: %d acked behind %d unacked", d.Name, n, d.NumAckPending))
			}
		}
	}
	if total == 0 {
		return nil
	}
	return changeErrorf("%d acked messages would be delivered again, because a cluster's snapshot sets each durable back to its oldest unacked message (%s). "+
		"Run the handlers until nothing is unacked, or add --allow-redelivery if they are idempotent", total, strings.Join(each, "; "))
}

// verifyCopy checks that the original streams have not changed, and that the target has all of them.
func verifyCopy(ctx context.Context, m, to *mesh.Mesh, copied []streamState) error {
	now, err := engine.Of(m).Topology.Streams(ctx)
	if err != nil {
		return err
	}
	for _, listed := range now {
		stream, err := m.Open(ctx, listed.Config.Name) // the list may have a follower's state
		if err != nil {
			return err
		}
		s := stream.CachedInfo()
		if !slices.ContainsFunc(copied, func(o streamState) bool { return o.Config.Name == s.Config.Name && o.State.LastSeq == s.State.LastSeq }) {
			return changeErrorf("stream %s was written to during the copy: stop every process that connects to NATS, empty the new store and copy again", s.Config.Name)
		}
	}
	for _, s := range copied { // a cluster places the durables after it has confirmed the restore
		if _, err := awaitStream(ctx, to, s.Config.Name, func(there streamState) bool { return there.matches(s) }); err != nil {
			return err
		}
	}
	return nil
}

// snapshotTimeout bounds one request of a copy. The last request of a restore lasts until the server has opened the
// stream.
const snapshotTimeout = 10 * time.Minute

// A snapshotResponse is the server's response to any step of a snapshot or a restore.
type snapshotResponse struct {
	Error   *jetstream.APIError        `json:"error"`
	Config  map[string]json.RawMessage `json:"config"`
	State   json.RawMessage            `json:"state"`
	Subject string                     `json:"deliver_subject"`
}

func snapshotStep(ctx context.Context, m *mesh.Mesh, subject string, data []byte) (a snapshotResponse, err error) {
	msg, err := natsconn.Of(m.JetStream()).RequestWithTimeout(ctx, snapshotTimeout, subject, data)
	// A cluster may announce a restore's subject before every server knows it. No server received the request then, so
	// a retry is safe.
	for b, began := retry.Start(10*time.Millisecond, 200*time.Millisecond), time.Now(); errors.Is(err, nats.ErrNoResponders) && time.Since(began) < restoreStallTimeout; {
		b.Wait(ctx)
		msg, err = natsconn.Of(m.JetStream()).RequestWithTimeout(ctx, snapshotTimeout, subject, data)
	}
	if err != nil || len(msg.Data) == 0 {
		return a, err
	}
	if json.Unmarshal(msg.Data, &a) != nil {
		return a, fmt.Errorf("%.200s", msg.Data)
	}
	if a.Error != nil {
		return a, a.Error
	}
	return a, nil
}

// copyStream forwards the chunks of a snapshot to a restore on the target. The source server sends at most 8 MiB ahead
// of the acks.
func copyStream(ctx context.Context, m, to *mesh.Mesh, s streamState, replicas int) error {
	name := s.Config.Name
	ctx, stop := natsconn.Of(m.JetStream()).UntilDenied(ctx, "$JS.SNAPSHOT.ACK.>")
	defer stop()
	chunks, err := m.Conn().SubscribeSync(m.Conn().NewInbox())
	if err != nil {
		return err
	}
	defer chunks.Unsubscribe()
	size := min(128<<10, m.Conn().MaxPayload()/2, to.Conn().MaxPayload()/2)
	snapshot, err := snapshotStep(ctx, m, jetstream.DefaultAPIPrefix+"STREAM.SNAPSHOT."+name, fmt.Appendf(nil, `{"deliver_subject":%q,"chunk_size":%d}`, chunks.Subject, size))
	if err != nil {
		return err
	}
	if snapshot.Config == nil {
		return errors.New("the snapshot has no configuration")
	}
	if replicas > 0 {
		snapshot.Config["num_replicas"] = fmt.Append(nil, replicas)
	}
	copied := jetstream.StreamConfig{Name: name, Metadata: natsconn.CopyMetadata(s.StreamInfo)}
	if snapshot.Config["metadata"], err = json.Marshal(topology.WithGivenReplicas(m.Names, copied, s.givenReplicas)); err != nil {
		return err
	}
	request, err := json.Marshal(map[string]any{"config": snapshot.Config, "state": snapshot.State})
	if err != nil {
		return err
	}
	restore, err := snapshotStep(ctx, to, jetstream.DefaultAPIPrefix+"STREAM.RESTORE."+name, request)
	for more := true; more && err == nil; {
		more, err = restoreChunk(ctx, to, chunks, restore.Subject)
	}
	if err != nil && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

func restoreChunk(ctx context.Context, m *mesh.Mesh, chunks *nats.Subscription, subject string) (more bool, err error) {
	waiting, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	chunk, err := chunks.NextMsgWithContext(waiting)
	if err != nil {
		return false, err
	}
	if status := chunk.Header.Get("Status"); status != "" && status != "204" {
		return false, fmt.Errorf("the snapshot broke off: %s %s", status, chunk.Header.Get("Description"))
	}
	if _, err = snapshotStep(ctx, m, subject, chunk.Data); err == nil && chunk.Reply != "" {
		err = chunk.Respond(nil)
	}
	return len(chunk.Data) > 0, err // an empty chunk ends both the snapshot and the restore
}

func changeErrorf(format string, args ...any) error {
	return &mesh.ChangeError{Reason: fmt.Sprintf(format, args...)}
}

func fieldErrorf(field, format string, args ...any) error {
	return &mesh.FieldError{Field: field, Reason: fmt.Sprintf(format, args...)}
}
