package upkeep

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/natsconn"
	"jetmesh/mesh"
)

// CopyStreams copies all streams and buckets of a stopped mesh, with their durables, to another NATS, by the server's snapshots. The
// copies have the given number of replicas; 0 keeps it. It tells of each stream that is there, and goes on after an error if it is
// called again. Both users need the admin role and the rights that a [mesh.PermissionError] names.
func CopyStreams(ctx context.Context, m, to *mesh.Mesh, replicas int, copied func(*jetstream.StreamInfo)) error {
	if replicas != 0 && replicas != 1 && replicas != 3 {
		return fieldErrorf("replicas", "must be 1 or 3, not %d", replicas)
	}
	if m.Conn().ConnectedServerId() == to.Conn().ConnectedServerId() && m.Conn().ConnectedUrl() == to.Conn().ConnectedUrl() {
		return fieldErrorf("target", "is the mesh's current NATS: name the new one")
	}
	streams, err := m.Streams(ctx)
	if err != nil {
		return err
	}
	if len(streams) == 0 {
		return refuseChange("there is no stream to copy: check the URL and the prefix")
	}
	there, err := to.Streams(ctx)
	if err != nil {
		return err
	}
	for _, s := range streams {
		if err := checkUnread(ctx, m, s.Config.Name); err != nil {
			return err
		}
		if other := streamNamed(there, s.Config.Name); other != nil && !sameEnd(s, other) {
			return refuseChange("the new NATS has a stream %s that is not a copy of the current one: begin with an empty store, without `jetmesh topology apply`", s.Config.Name)
		}
	}
	for _, s := range streams {
		if streamNamed(there, s.Config.Name) == nil {
			if err := copyStream(ctx, m, to, s.Config.Name, replicas); err != nil {
				return fmt.Errorf("mesh: copy stream %s: %w", s.Config.Name, err)
			}
		}
		copied(s)
	}
	if streams, err = m.Streams(ctx); err != nil {
		return err
	}
	if there, err = to.Streams(ctx); err != nil {
		return err
	}
	for _, s := range streams {
		if other := streamNamed(there, s.Config.Name); other == nil || !sameEnd(s, other) {
			return refuseChange("stream %s was written to during the copy: stop every process that connects to NATS, empty the new store and copy again", s.Config.Name)
		}
	}
	return nil
}

func streamNamed(list []*jetstream.StreamInfo, name string) *jetstream.StreamInfo {
	if i := slices.IndexFunc(list, func(s *jetstream.StreamInfo) bool { return s.Config.Name == name }); i >= 0 {
		return list[i]
	}
	return nil
}

func sameEnd(a, b *jetstream.StreamInfo) bool { return a.State.LastSeq == b.State.LastSeq }

func checkUnread(ctx context.Context, m *mesh.Mesh, stream string) error {
	if stream == m.Names.AuditStream() {
		return nil // it has no durables, and nobody may list them
	}
	durables, _, err := natsconn.Of(m.JetStream()).Durables(ctx, stream)
	for _, d := range durables {
		if d.NumWaiting > 0 && d.Config.Durable != "" {
			return refuseChange("a process still reads durable %s of stream %s: stop all handlers, executors and `jetmesh serve` first", d.Name, stream)
		}
	}
	return err
}

// snapshotTimeout bounds one step of a copy. The last one lasts until the server has opened the stream.
const snapshotTimeout = 10 * time.Minute

// A snapshotAnswer is the server's answer to any step of a snapshot or a restore.
type snapshotAnswer struct {
	Error   *jetstream.APIError        `json:"error"`
	Config  map[string]json.RawMessage `json:"config"`
	State   json.RawMessage            `json:"state"`
	Subject string                     `json:"deliver_subject"`
}

func snapshotStep(ctx context.Context, m *mesh.Mesh, subject string, data []byte) (a snapshotAnswer, err error) {
	ctx, cancel := context.WithTimeout(ctx, snapshotTimeout)
	defer cancel()
	msg, err := natsconn.Of(m.JetStream()).Request(ctx, subject, data)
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

// copyStream passes the chunks of a snapshot on to a restore. The server sends at most a window of 8 MiB ahead.
func copyStream(ctx context.Context, m, to *mesh.Mesh, name string, replicas int) error {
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
	if replicas > 0 && snapshot.Config != nil {
		snapshot.Config["num_replicas"] = fmt.Append(nil, replicas)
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
	return len(chunk.Data) > 0, err // an empty chunk ends both
}

func refuseChange(format string, args ...any) error {
	return &mesh.ChangeError{Reason: fmt.Sprintf(format, args...)}
}

func fieldErrorf(field, format string, args ...any) error {
	return &mesh.FieldError{Field: field, Reason: fmt.Sprintf(format, args...)}
}
