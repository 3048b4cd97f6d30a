package registry

import (
	"context"
	"errors"
	"fmt"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/clockskew"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/natsx/natsconn"
	"jetmesh/internal/natsx/streamread"
)

// SetPosition sets the checkpoint to the durable's ack floor.
func SetPosition(f *meshtype.Checkpoint, d meshtype.Durable, stream *jetstream.StreamInfo) {
	f.Subscription = d.Subscription
	f.Kind = d.Kind
	f.Consumers = d.Consumers
	f.Ordered = d.Ordered
	f.OrderSet = d.OrderSet
	f.FairBy = d.FairBy
	f.StreamCreated = stream.Created
	f.Seq = d.AckFloor
	f.At = stream.TimeStamp
}

// sameStream reports whether the checkpoint belongs to this stream, or to the stream that it was copied from.
func sameStream(f *meshtype.Checkpoint, stream *jetstream.StreamInfo) bool {
	return !f.StreamCreated.IsZero() && natsconn.SameOrCopyOf(stream, f.StreamCreated)
}

// Covers reports whether the checkpoint applies to all of the given consumers.
func Covers(f *meshtype.Checkpoint, consumers []string) bool {
	return len(except(consumers, f.Consumers)) == 0
}

// streamLostTail reports whether the stream has lost its latest messages since the checkpoint, as in a power cut. If
// so, sequences up to the checkpoint are reused for messages that were never delivered.
func streamLostTail(ctx context.Context, f *meshtype.Checkpoint, stream jetstream.Stream) (bool, error) {
	switch last := stream.CachedInfo().State.LastSeq; {
	case f.Seq == 0:
		return false, nil
	case f.Seq > last:
		return true, nil
	}
	msg, err := streamread.Head(ctx, stream, f.Seq)
	if errors.Is(err, jetstream.ErrMsgNotFound) {
		return false, nil // the message was trimmed, not lost
	}
	if err != nil {
		return false, fmt.Errorf("mesh: read message %d: %w", f.Seq, err)
	}
	return msg.Time.After(f.At.Add(clockskew.Cluster)), nil
}

// StartAtCheckpoint sets cfg so that a new durable starts after the checkpoint.
func StartAtCheckpoint(ctx context.Context, f *meshtype.Checkpoint, stream jetstream.Stream, cfg *jetstream.ConsumerConfig) error {
	cfg.DeliverPolicy = jetstream.DeliverAllPolicy
	cfg.OptStartSeq = 0
	cfg.OptStartTime = nil
	if !sameStream(f, stream.CachedInfo()) {
		return nil
	}
	cut, err := streamLostTail(ctx, f, stream)
	if err != nil {
		return err
	}
	if cut {
		// All remaining acked messages are older than the checkpoint.
		since := f.At.Add(-clockskew.Cluster).UTC()
		cfg.DeliverPolicy = jetstream.DeliverByStartTimePolicy
		cfg.OptStartTime = &since
		return nil
	}
	cfg.DeliverPolicy = jetstream.DeliverByStartSequencePolicy
	cfg.OptStartSeq = f.Seq + 1
	return nil
}

// Misplaced returns why a durable's position is wrong, or "", and whether the checkpoint is still valid. The caller
// must read the checkpoint first, then the durable's state, then the stream's.
func Misplaced(ctx context.Context, stream jetstream.Stream, d meshtype.Durable, checkpoint *meshtype.Checkpoint) (why string, holds bool, err error) {
	info := stream.CachedInfo()
	holds = checkpoint != nil && sameStream(checkpoint, info) && Covers(checkpoint, d.Consumers)
	if holds {
		cut, err := streamLostTail(ctx, checkpoint, stream)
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
		// Compare Delivered, not AckFloor: a crash may lose acks, and those messages are simply redelivered.
		why = fmt.Sprintf("the server reset the durable to message %d, before its checkpoint at %d", d.Delivered, checkpoint.Seq)
	}
	return why, holds, nil
}
