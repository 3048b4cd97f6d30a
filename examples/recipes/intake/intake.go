// Package intake turns messages from outside the mesh into events, one for each message however often it arrives.
package intake

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/webhook"
)

// Received keeps a message's bytes, so that one that is malformed fails in a handler, where an operator sees it.
var Received = mesh.Route[[]byte]{Consumer: "payments", Type: "payment.received", AggregateType: "message", Codec: mesh.Raw}

func take(ctx context.Context, box outbox.Client[pgx.Tx], source, id string, body []byte) error {
	key := mesh.Keyf("received:%s:%s", source, id)
	e := Received.New(key, body)
	e.IdempotencyKey = key
	return box.InTx(ctx, func(ctx context.Context, tx pgx.Tx) error {
		_, err := box.Write(ctx, tx, e)
		return err
	})
}

// FromNATS returns the function for Consume of a durable JetStream consumer on another team's stream.
func FromNATS(ctx context.Context, box outbox.Client[pgx.Tx]) jetstream.MessageHandler {
	return func(msg jetstream.Msg) {
		id, err := messageID(msg)
		if err == nil {
			err = take(ctx, box, "bank", id, msg.Data())
		}
		if err != nil {
			slog.Error("cannot take in a message", "id", id, "error", err)
			_ = msg.NakWithDelay(time.Second)
			return
		}
		_ = msg.Ack() // if it is lost, the message comes again
	}
}

// messageID prefers the sender's id, which also covers a message that was sent twice. The time tells apart the messages
// of a stream that was created again.
func messageID(msg jetstream.Msg) (string, error) {
	meta, err := msg.Metadata()
	if err != nil {
		return "", err
	}
	place := fmt.Sprintf("%s-%d-%d", meta.Stream, meta.Sequence.Stream, meta.Timestamp.UnixNano())
	return cmp.Or(msg.Headers().Get(jetstream.MsgIDHeader), place), nil
}

// FromWebhook receives the requests of a partner that signs by Standard Webhooks, or with jetmesh.
func FromWebhook(box outbox.Client[pgx.Tx], secret string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		body, err := webhook.Verify(r, secret)
		if err != nil {
			http.Error(w, err.Error(), webhook.Status(err))
			return
		}
		switch kind := r.Header.Get("Webhook-Event-Type"); kind {
		case "", "payment.made": // only jetmesh sends the header
		case "webhook.batch":
			http.Error(w, "send single events", http.StatusUnprocessableEntity)
			return
		default: // such as a ping or a refund
			slog.Info("ignored a webhook", "type", kind)
			return
		}
		id := cmp.Or(r.Header.Get(webhook.HeaderEventID), r.Header.Get("Webhook-Id")) // the one that is signed
		if err := take(r.Context(), box, "partner", id, body); err != nil {
			slog.Error("cannot take in a webhook", "id", id, "error", err)
			http.Error(w, "try again", http.StatusServiceUnavailable)
		}
	}
}

// A Payment is the JSON that both senders send.
type Payment struct {
	Customer string `json:"customer"`
	Cents    int64  `json:"cents"`
}

// Rewards rewards each payment once. Its route has no codec, so it reads the bytes as JSON.
func Rewards(box outbox.Client[pgx.Tx]) mesh.Subscription {
	return outbox.Handle(box, mesh.Route[Payment]{Consumer: Received.Consumer, Type: Received.Type},
		func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[Payment]) error {
			if d.Data.Cents <= 0 {
				return mesh.Permanent(errors.New("the payment has no amount"))
			}
			_, err := tx.Exec(ctx, `insert into rewards (customer, points) values ($1, $2)`, d.Data.Customer, d.Data.Cents/100)
			return err
		})
}
