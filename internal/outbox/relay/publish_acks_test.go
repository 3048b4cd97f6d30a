package relay

import (
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/natsx/natsconn"
)

func TestPublishesThatQueueInASlowServerAreNotRepeated(t *testing.T) {
	t.Parallel()
	var failed []string
	a := &ackTracker{oldest: 1, last: 5, waiting: map[uint64]pendingAck{}, stored: func(*nats.Msg, *jetstream.PubAck) {},
		failed: func(msg *nats.Msg, _ error) { failed = append(failed, msg.Subject) }}
	for i, subject := range []string{"lost", "stored", "queued", "refused", "last"} {
		a.waiting[uint64(i+1)] = pendingAck{&nats.Msg{Subject: subject}, time.Now().Add(-time.Hour)}
	}
	a.onReply(&nats.Msg{Subject: "2", Data: []byte(`{"stream":"EVENTS","seq":1}`)})
	a.onReply(&nats.Msg{Subject: "4", Data: []byte(`{"error":{"code":429,"err_code":10167},"stream":"EVENTS"}`)})
	a.fail(time.Now().Add(-time.Minute), jetstream.ErrAsyncPublishTimeout)
	if !slices.Equal(failed, []string{"refused", "lost"}) {
		t.Errorf("while the server answers, %v failed", failed)
	}
	a.fail(time.Now().Add(time.Minute), jetstream.ErrAsyncPublishTimeout)
	if !slices.Equal(failed, []string{"refused", "lost", "queued", "last"}) {
		t.Errorf("after its silence, %v failed", failed)
	}
}

func TestAnswersOfServersAreUnderstood(t *testing.T) {
	a := &ackTracker{plainAckPrefix: []byte(`{"stream":"EVENTS",`)}
	for data, want := range map[string]*jetstream.PubAck{
		`{"stream":"EVENTS","seq":7}`:                               {Sequence: 7},
		`{"stream":"EVENTS", "seq":18446744073709551615}`:           {Sequence: 1<<64 - 1},
		`{"stream":"EVENTS","domain":"hub","seq":8}`:                {Sequence: 8},
		`{"stream":"EVENTS","seq":9,"duplicate":true}`:              {Stream: "EVENTS", Sequence: 9, Duplicate: true},
		`{"stream":"EVENTS","seq":10,"batch":"b","count":2}`:        {Stream: "EVENTS", Sequence: 10},
		`{"stream":"EVENTS","seq":11,"val":"\"seq\":12}"}`:          {Stream: "EVENTS", Sequence: 11, Value: `"seq":12}`},
		`{"stream":"OTHER","seq":13}`:                               {Stream: "OTHER", Sequence: 13},
		`{"error":{"code":503,"err_code":10077},"stream":"EVENTS"}`: nil,
		`{"stream":""}`: nil,
		`{}`:            nil,
		`[`:             nil,
		``:              nil,
	} {
		got, err := a.parse(&nats.Msg{Data: []byte(data)})
		switch {
		case want == nil:
			if err == nil || natsconn.IsStreamFull(err) != (data[:min(len(data), 8)] == `{"error"`) {
				t.Errorf("parsing %s: %+v, %v; want an error, which means a full stream only for an API error", data, got, err)
			}
		case err != nil || *got != *want:
			t.Errorf("%s: %+v, want %+v (%v)", data, got, want, err)
		}
	}
}
