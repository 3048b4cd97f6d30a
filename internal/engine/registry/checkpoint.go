package registry

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/jsx/natsconn"
	"jetmesh/mesh/meshtype"
)

// clockSkew is the allowed clock difference between the servers of a cluster.
const clockSkew = 5 * time.Second

// SetPosition copies a durable's position; messages that it counts as acked stay acked.
func SetPosition(f *meshtype.Checkpoint, d meshtype.Durable, stream *jetstream.StreamInfo) {
	f.Subscription, f.Kind, f.Consumers, f.Ordered = d.Subscription, d.Kind, d.Consumers, d.Ordered
	if !sameStream(f, stream) {
		f.Counted = nil
	}
	f.StreamCreated, f.Seq, f.At = stream.Created, d.AckFloor, stream.TimeStamp
}

// sameStream reports whether the checkpoint speaks of this stream, or of the one that it was copied from.
func sameStream(f *meshtype.Checkpoint, stream *jetstream.StreamInfo) bool {
	return !f.StreamCreated.IsZero() && natsconn.Continues(stream, f.StreamCreated)
}

// Covers reports whether everything of these consumers was answered up to the checkpoint.
func Covers(f *meshtype.Checkpoint, consumers []string) bool {
	return len(except(consumers, f.Consumers)) == 0
}

// streamLostEnd reports whether the stream has lost its end since the checkpoint, as in a power cut: then the
// numbers up to the checkpoint belong, or will belong, to messages that nobody has seen.
func streamLostEnd(ctx context.Context, f *meshtype.Checkpoint, stream jetstream.Stream) (bool, error) {
	switch last := stream.CachedInfo().State.LastSeq; {
	case f.Seq == 0:
		return false, nil
	case f.Seq > last:
		return true, nil
	}
	msg, err := stream.GetMsg(ctx, f.Seq)
	if errors.Is(err, jetstream.ErrMsgNotFound) {
		return false, nil // trimmed
	}
	if err != nil {
		return false, fmt.Errorf("mesh: read message %d: %w", f.Seq, err)
	}
	return msg.Time.After(f.At.Add(clockSkew)), nil
}

// StartAtCheckpoint sets a durable that is to be made behind the checkpoint.
func StartAtCheckpoint(ctx context.Context, f *meshtype.Checkpoint, stream jetstream.Stream, cfg *jetstream.ConsumerConfig) error {
	cfg.DeliverPolicy, cfg.OptStartSeq, cfg.OptStartTime = jetstream.DeliverAllPolicy, 0, nil
	if !sameStream(f, stream.CachedInfo()) {
		return nil
	}
	cut, err := streamLostEnd(ctx, f, stream)
	if err != nil {
		return err
	}
	if cut {
		// All remaining acked messages are older than the checkpoint.
		since := f.At.Add(-clockSkew).UTC()
		cfg.DeliverPolicy, cfg.OptStartTime = jetstream.DeliverByStartTimePolicy, &since
		return nil
	}
	cfg.DeliverPolicy, cfg.OptStartSeq = jetstream.DeliverByStartSequencePolicy, f.Seq+1
	return nil
}

// Misplaced says what is wrong with the place of a durable, "" if nothing is, and whether the
// checkpoint is still true. The checkpoint must have been read before the durable's state, and that
// before the stream's.
func Misplaced(ctx context.Context, stream jetstream.Stream, d meshtype.Durable, checkpoint *meshtype.Checkpoint) (why string, holds bool, err error) {
	info := stream.CachedInfo()
	holds = checkpoint != nil && sameStream(checkpoint, info) && Covers(checkpoint, d.Consumers)
	if holds {
		cut, err := streamLostEnd(ctx, checkpoint, stream)
		if err != nil {
			return "", false, err
		}
		holds = !cut
		if cut && d.AckFloor >= checkpoint.Seq {
			why = fmt.Sprintf("the stream lost its latest messages after message %d was acked, and their sequence numbers were reused", checkpoint.Seq)
		}
	}
	switch {
	case d.Delivered > info.State.LastSeq:
		why = fmt.Sprintf("the durable is at message %d, beyond the stream's last message %d, and would skip new messages", d.Delivered, info.State.LastSeq)
	case holds && d.Delivered < checkpoint.Seq:
		// Delivered but not answered is another matter: that much a crash may take, and is delivered again.
		why = fmt.Sprintf("the server reset the durable to message %d, before its checkpoint at %d", d.Delivered, checkpoint.Seq)
	}
	return why, holds, nil
}
