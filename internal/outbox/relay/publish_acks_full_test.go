//go:build full

package relay

import (
	"errors"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/lab/testkit/natstest"
)

// A pubAnswer is the result of one publish: an ack or an error.
type pubAnswer struct {
	msg *nats.Msg
	ack *jetstream.PubAck
	err error
}

func TestEachPublishIsAnsweredOnce(t *testing.T) {
	t.Parallel()
	server, nc := natstest.Start(t)
	js, err := jetstream.New(nc, jetstream.WithDefaultTimeout(time.Minute))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "EVENTS", Subjects: []string{"events.>"}, MaxMsgSize: 64}); err != nil {
		t.Fatal(err)
	}
	if _, err := nc.Subscribe("deaf", func(*nats.Msg) {}); err != nil {
		t.Fatal(err)
	}
	if err := nc.FlushTimeout(time.Minute); err != nil { // the publishes use another connection
		t.Fatal(err)
	}
	own, err := nats.Connect(server.URL(), nats.ReconnectBufSize(-1), nats.MaxReconnects(-1), nats.Timeout(time.Minute))
	if err != nil {
		t.Fatal(err)
	}
	defer own.Close()
	answers := make(chan pubAnswer, 10)
	start := func(timeout time.Duration) *ackTracker {
		a, err := newAckTracker(own, "EVENTS", timeout,
			func(msg *nats.Msg, ack *jetstream.PubAck) { answers <- pubAnswer{msg, ack, nil} },
			func(msg *nats.Msg, err error) { answers <- pubAnswer{msg, nil, err} })
		if err != nil {
			t.Fatal(err)
		}
		ended := make(chan struct{})
		go func() { defer close(ended); a.watch() }()
		t.Cleanup(func() {
			if err := a.close(); err != nil {
				t.Error(err)
			}
			<-ended
		})
		return a
	}
	patient, hasty := start(2*time.Minute), start(200*time.Millisecond)
	publish := func(a *ackTracker, subject, id string, size int) pubAnswer {
		t.Helper()
		msg := &nats.Msg{Subject: subject, Header: nats.Header{nats.MsgIdHdr: []string{id}}, Data: make([]byte, size)}
		if err := a.publish(msg); err != nil {
			t.Fatal(err)
		}
		got := <-answers
		if got.msg != msg {
			t.Errorf("%s: it was another message", subject)
		}
		return got
	}
	if got := publish(patient, "events.a", "1", 1); got.err != nil || got.ack.Sequence != 1 || got.ack.Duplicate {
		t.Errorf("stored: %+v; want sequence 1, no duplicate", got)
	}
	if got := publish(patient, "events.b", "2", 1); got.err != nil || got.ack.Sequence != 2 || got.ack.Duplicate {
		t.Errorf("stored: %+v; want sequence 2, no duplicate", got)
	}
	if got := publish(patient, "events.a", "1", 1); got.err != nil || got.ack.Sequence != 1 || !got.ack.Duplicate {
		t.Errorf("a duplicate: %+v; want a duplicate of sequence 1", got)
	}
	if got := publish(patient, "events.a", "3", 65); !isMessageError(got.err) {
		t.Errorf("too large: %v", got.err)
	}
	if got := publish(patient, "nowhere", "4", 1); !errors.Is(got.err, jetstream.ErrNoStreamResponse) {
		t.Errorf("no stream: %v", got.err)
	}
	if got := publish(hasty, "deaf", "5", 1); !errors.Is(got.err, jetstream.ErrAsyncPublishTimeout) {
		t.Errorf("no answer: %v", got.err)
	}
	msg := &nats.Msg{Subject: "deaf", Data: []byte("x")}
	if err := patient.publish(msg); err != nil {
		t.Fatal(err)
	}
	if err := own.FlushTimeout(time.Minute); err != nil {
		t.Fatal(err)
	}
	if err := own.ForceReconnect(); err != nil {
		t.Fatal(err)
	}
	if got := <-answers; got.msg != msg || !errors.Is(got.err, nats.ErrDisconnected) {
		t.Errorf("disconnected: %+v; want ErrDisconnected for the message", got)
	}
	select {
	case got := <-answers:
		t.Errorf("answered again: %+v; want one result per message", got)
	default:
	}
	if len(patient.waiting)+len(hasty.waiting) > 0 {
		t.Errorf("%v and %v wait on", patient.waiting, hasty.waiting)
	}
}
