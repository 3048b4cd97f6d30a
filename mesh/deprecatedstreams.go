package mesh

import (
	"context"
	"fmt"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/natsx/kv"
	"jetmesh/internal/natsx/streamread"
)

// EachLast calls fn, in order, with each message of the stream whose subject matches filter. For a bucket, that is the
// last message of each key.
//
// Deprecated: use [Documents.All], or a consumer of your own.
func (m *Mesh) EachLast(ctx context.Context, stream, filter string, fn func(jetstream.Msg)) error {
	err := streamread.Source{JS: m.bus.JS, Stream: stream, Subject: filter}.All(ctx, func(msg *streamread.Message) bool {
		fn(storedMsg{msg, stream})
		return true
	})
	if err != nil {
		return fmt.Errorf("mesh: %w", err)
	}
	return nil
}

// Deleted reports whether a bucket's message is a delete marker.
//
// Deprecated: [Documents] leaves such messages out.
func Deleted(msg jetstream.Msg) bool {
	return (&streamread.Message{Header: msg.Headers()}).Deleted()
}

// Forget deletes an unused consumer.
//
// Deprecated: use the DeleteConsumer of js.
func Forget(ctx context.Context, js jetstream.JetStream, stream string, c jetstream.Consumer) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
	defer cancel()
	_ = js.DeleteConsumer(ctx, stream, c.CachedInfo().Name)
}

// A storedMsg is a message that was read from a stream, not delivered, so its ack methods do nothing.
type storedMsg struct {
	*streamread.Message
	stream string
}

func (m storedMsg) Metadata() (*jetstream.MsgMetadata, error) {
	return &jetstream.MsgMetadata{Sequence: jetstream.SequencePair{Stream: m.Seq}, Timestamp: m.Time, Stream: m.stream, NumDelivered: 1}, nil
}

func (m storedMsg) Data() []byte                       { return m.Message.Data }
func (m storedMsg) Headers() nats.Header               { return m.Header }
func (m storedMsg) Subject() string                    { return m.Message.Subject }
func (m storedMsg) Reply() string                      { return "" }
func (m storedMsg) Ack() error                         { return nil }
func (m storedMsg) DoubleAck(context.Context) error    { return nil }
func (m storedMsg) Nak() error                         { return nil }
func (m storedMsg) NakWithDelay(time.Duration) error   { return nil }
func (m storedMsg) InProgress() error                  { return nil }
func (m storedMsg) Term() error                        { return nil }
func (m storedMsg) TermWithReason(reason string) error { return nil }

// Floor is the stored position of a durable.
//
// Deprecated: use [Checkpoint].
type Floor = Checkpoint

// PlaceTap makes the durable of a tap that no process has run yet, with the default AckWait: it keeps
// the tap's position, and events trimmed before the tap runs are recorded as its [Gap]. An existing
// durable is left unchanged. It needs a connection of the admin role.
//
// Deprecated: use [Mesh.Place] with a [Tap].
func (m *Mesh) PlaceTap(ctx context.Context, name string, consumers []string, start Start) error {
	var subs []Subscription
	for _, consumer := range consumers {
		s := Tap(name, Handle(RawRoute(consumer, AnyType), func(context.Context, Delivery[[]byte]) error { return nil }))
		s.Start = start
		subs = append(subs, s)
	}
	return m.Place(ctx, subs...)
}

// IsConflict recognises a lost compare-and-set: 10071 from a single server, 10164 from a
// cluster under contention.
//
// Deprecated: [Documents.Put] returns [ErrConflict].
func IsConflict(err error) bool {
	return kv.IsConflict(err)
}
