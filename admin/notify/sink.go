package notify

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/mesh"
)

// A sink sends messages to one kind of receiver. Its errors contain no secrets. A [mesh.PermanentError] means that a
// retry would fail too.
type sink interface {
	missingSetting() error // names the setting that this process lacks for sending; nil if it can send
	send(ctx context.Context, to *Receiver, m message) error
}

// missingSetting returns why this process cannot send to a kind of receiver, or nil if it can.
func (n *Notifier) missingSetting(kind string) error {
	if s, known := n.sinks[kind]; known {
		return s.missingSetting()
	}
	return fmt.Errorf("this server does not know receivers of the kind %q", kind)
}

// subjectSink publishes to the stream MESH_NOTIFICATIONS, which drops duplicates within an hour.
type subjectSink struct{ m *mesh.Mesh }

func (subjectSink) missingSetting() error { return nil }

func (s subjectSink) send(ctx context.Context, to *Receiver, m message) error {
	n := m.Notification
	data, err := json.Marshal(n)
	if err != nil {
		return mesh.Permanent(fmt.Errorf("encode: %w", err))
	}
	end := to.Target
	if end == "" {
		end = n.Source
	}
	msg := &nats.Msg{Subject: s.m.Names.NotificationSubject(end), Data: data, Header: nats.Header{"Content-Type": {"application/json"}}}
	_, err = s.m.JetStream().PublishMsg(ctx, msg, jetstream.WithMsgID(n.ID))
	return err
}
