package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/examples/recipes/intake"
	"jetmesh/outbox"
	"jetmesh/outbox/outboxtest"
	"jetmesh/webhook"
)

const payment = `{"customer": "ada", "cents": 4200}`

// unacked is a message whose process dies between the commit and the ack.
type unacked struct{ jetstream.Msg }

func (m unacked) Ack() error { return m.Nak() }

func TestForeignMessageIsTakenInOnce(t *testing.T) {
	t.Parallel()
	env := outboxtest.New(t, outboxtest.Config{})
	js, err := jetstream.New(env.Mesh.Conn())
	check(t, err)
	take := intake.FromNATS(t.Context(), env.Outbox)
	var consumer jetstream.Consumer
	createStream := func() {
		stream, err := js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "BANK", Subjects: []string{"bank.payments"}})
		check(t, err)
		consumer, err = stream.CreateConsumer(t.Context(), jetstream.ConsumerConfig{Durable: "intake", AckWait: time.Hour})
		check(t, err)
	}
	send := func(body, id string) {
		_, err := js.Publish(t.Context(), "bank.payments", []byte(body), jetstream.WithMsgID(id))
		check(t, err)
	}
	next := func() jetstream.Msg {
		msg, err := consumer.Next(jetstream.FetchMaxWait(env.Timeout))
		check(t, err)
		return msg
	}

	createStream()
	send(payment, "")
	mend := failCommits(t, env, "mesh.outbox")
	take(next())
	mend()
	take(unacked{next()})
	take(next())
	send(payment, "p-1")
	take(next())
	env.RequireEvents(2, outbox.Filter{})

	// The new stream counts from 1 again, and has forgotten the sender's ids.
	check(t, js.DeleteStream(t.Context(), "BANK"))
	createStream()
	for _, m := range [][2]string{{payment, ""}, {payment, "p-1"}, {"no JSON", ""}, {"", ""}} {
		send(m[0], m[1])
		take(next())
	}
	env.Handle(intake.Rewards(env.Outbox))
	env.Settle()
	for _, malformed := range env.RequireEvents(5, outbox.Filter{})[3:] {
		env.RequireExhausted(malformed.ID, "undecodable")
	}
	if n := scan[int](t, env.Pool, `select count(*) from rewards`); n != 3 {
		t.Errorf("%d rewards, want 3", n)
	}
}

func TestPartnersWebhookIsTakenInOnce(t *testing.T) {
	t.Parallel()
	env := outboxtest.New(t, outboxtest.Config{})
	const secret = "whsec_YW4gZXhhbXBsZSBrZXksIG5vdCBhIHNlY3JldC4uLi4="
	kind := "payment.made"
	post := func(id, body string, want int) {
		t.Helper()
		signed := webhook.Message{EventID: id, Timestamp: time.Now().Unix(), Body: []byte(payment)}
		signature, err := webhook.SignStandard(secret, signed)
		check(t, err)
		r, w := httptest.NewRequest("POST", "/hooks", strings.NewReader(body)), httptest.NewRecorder()
		r.Header.Set("Webhook-Id", id)
		r.Header.Set("Webhook-Event-Type", kind)
		r.Header.Set(webhook.HeaderTimestamp, fmt.Sprint(signed.Timestamp))
		r.Header.Set(webhook.HeaderSignature, signature)
		intake.FromWebhook(env.Outbox, secret)(w, r)
		if w.Code != want {
			t.Fatalf("%s: got %d %s, want %d", id, w.Code, w.Body, want)
		}
	}
	mend := failCommits(t, env, "mesh.outbox")
	post("p-1", payment, http.StatusServiceUnavailable)
	mend()
	post("p-1", payment, http.StatusOK)
	post("p-1", payment, http.StatusOK)
	post("p 2", payment, http.StatusOK)
	post("p-3", `{"customer": "bob"}`, http.StatusUnauthorized)
	kind = "payment.refunded"
	post("r-1", payment, http.StatusOK)
	kind = "webhook.batch"
	post("b-1", payment, http.StatusUnprocessableEntity)
	unpaid := env.Write(intake.Received.New("n-1", []byte(`{"customer": "bob", "cents": 0}`)))
	envelope := env.Write(intake.Received.New("e-1", []byte(`{"data": `+payment+`}`)))
	env.Handle(intake.Rewards(env.Outbox))
	env.Settle()
	env.RequireEvents(4, outbox.Filter{})
	env.RequireExhausted(unpaid, "no amount")
	env.RequireExhausted(envelope, "customer")
	if n := scan[int](t, env.Pool, `select count(*) from rewards`); n != 2 {
		t.Errorf("%d rewards, want 2", n)
	}
}
